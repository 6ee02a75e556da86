// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/cluster/membership"
)

// resolveRetryInterval is how often a name is looked up that the DNS does not know yet.
const resolveRetryInterval = time.Second

// retryUntilResolved calls open until the DNS knows the names of this node's own addresses: many a
// platform adds them only when the node runs.
func retryUntilResolved[T any](ctx context.Context, log *slog.Logger, open func() (T, error)) (T, error) {
	for logged := false; ; logged = true {
		opened, err := open()
		if _, isUnknown := errors.AsType[*net.DNSError](err); !isUnknown {
			return opened, err
		}
		if !logged {
			log.Warn("the node waits until the DNS knows its own name",
				"error", err, "hint", "a headless service of Kubernetes needs publishNotReadyAddresses: true")
		}
		select {
		case <-ctx.Done():
			return opened, err
		case <-time.After(resolveRetryInterval):
		}
	}
}

// advertisedPeer returns the address under which other nodes reach the peer port. The
// founders of a cluster know each other by how their addresses are written in --join, so the
// node writes its own as it stands there. A member may have moved since: its start line does
// not count any longer.
func (c Config) advertisedPeer(ctx context.Context, bound net.Addr, isMember bool) (string, error) {
	own := c.advertised(bound)
	if given, err := membership.CanonicalAddress(c.PeerAddr); c.AdvertiseHost == "" && err == nil {
		for _, addr := range c.Join {
			if canonical, err := membership.CanonicalAddress(addr); err == nil && withoutDot(canonical) == withoutDot(given) {
				return canonical, nil
			}
		}
	}
	if isMember || len(c.Join) == 0 {
		return own, nil
	}
	canBootstrap := func(self string) bool {
		_, err := membership.NewStartLine(c.BootstrapExpect, self, c.Join)
		return err == nil
	}
	if !canBootstrap(own) && canBootstrap(c.Join[0]) { // one of them must be this node's
		return findAlias(ctx, own, c.Join)
	}
	return own, nil
}

// withoutDot returns host:port without the dot at the end of a name, which only keeps the
// resolver from trying search domains.
func withoutDot(addr string) string { return strings.Replace(addr, ".:", ":", 1) }

// findAlias returns the one of the addresses that has the port and an IP address of own, under
// another name, or own if none has. While there are names without an address it may be one
// of those: that is a *net.DNSError.
func findAlias(ctx context.Context, own string, addresses []string) (string, error) {
	ips, port, unknown := resolve(ctx, own)
	for _, addr := range addresses {
		canonical, err := membership.CanonicalAddress(addr)
		if err != nil {
			return own, nil //nolint:nilerr // the start line tells what is wrong with it
		}
		others, otherPort, err := resolve(ctx, canonical)
		if err != nil {
			unknown = err
		}
		if port == otherPort && slices.ContainsFunc(others, func(ip netip.Addr) bool { return slices.Contains(ips, ip) }) {
			return canonical, nil
		}
	}
	return own, unknown
}

func resolve(ctx context.Context, addr string) (ips []netip.Addr, port string, err error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, "", err
	}
	ips, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	for i := range ips {
		ips[i] = ips[i].Unmap()
	}
	return ips, port, err
}
