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

	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/membership"
)

// resolveRetryInterval is the delay between lookups of a name that does not resolve yet.
const resolveRetryInterval = time.Second

// retryUntilResolved calls open until it returns something other than a *net.DNSError, or until ctx
// ends. Many platforms add a node's name to the DNS only after the node has started.
func retryUntilResolved[T any](ctx context.Context, log *slog.Logger, open func() (T, error)) (T, error) {
	for logged := false; ; logged = true {
		opened, err := open()
		if _, isUnknown := errors.AsType[*net.DNSError](err); !isUnknown {
			return opened, err
		}
		if !logged {
			log.Warn("waiting for this node's host name to resolve in DNS",
				"error", err, "hint", "a Kubernetes headless service needs publishNotReadyAddresses: true")
		}
		select {
		case <-ctx.Done():
			return opened, err
		case <-time.After(resolveRetryInterval):
		}
	}
}

// advertisedPeer returns the address at which other nodes reach the peer port. During a bootstrap,
// nodes identify each other by the exact text of their addresses. So if --join lists this node
// under another name, advertisedPeer returns that name. It skips this lookup for an existing
// member, whose address may have changed.
func (c Config) advertisedPeer(ctx context.Context, bound net.Addr, isMember bool) (string, error) {
	own := c.advertised(bound)
	if given, err := datadir.CanonicalAddress(c.PeerAddr); c.AdvertiseHost == "" && err == nil {
		for _, addr := range c.Join {
			if canonical, err := datadir.CanonicalAddress(addr); err == nil && withoutDot(canonical) == withoutDot(given) {
				return canonical, nil
			}
		}
	}
	if isMember || len(c.Join) == 0 {
		return own, nil
	}
	canBootstrap := func(self string) bool {
		_, err := membership.NewInitialPeers(c.BootstrapExpect, self, c.Join)
		return err == nil
	}
	if !canBootstrap(own) && canBootstrap(c.Join[0]) { // one of the --join addresses must be this node's
		return findAlias(ctx, own, c.Join)
	}
	return own, nil
}

// withoutDot removes the trailing dot from the host name in addr. The dot only stops the resolver
// from trying search domains.
func withoutDot(addr string) string { return strings.Replace(addr, ".:", ":", 1) }

// isShortForm reports whether the address short is long without some trailing labels of the host
// name, which a resolver adds from its search domains.
func isShortForm(short, long string) bool {
	shortHost, shortPort, _ := net.SplitHostPort(strings.ToLower(withoutDot(short)))
	longHost, longPort, _ := net.SplitHostPort(strings.ToLower(withoutDot(long)))
	return shortPort == longPort && strings.HasPrefix(longHost+".", shortHost+".")
}

// findAlias returns the only element of addresses that is a shorter or longer form of own. That
// check comes first because DNS records may be stale. Otherwise findAlias returns the element that
// has the same port as own and shares an IP address with own.
//
// If no element matches, findAlias returns own. In that case it also returns a
// *net.DNSError if some name did not resolve, because that name may be the alias.
func findAlias(ctx context.Context, own string, addresses []string) (string, error) {
	forms := slices.DeleteFunc(slices.Clone(addresses), func(addr string) bool { return !isShortForm(addr, own) && !isShortForm(own, addr) })
	if len(forms) == 1 {
		if canonical, err := datadir.CanonicalAddress(forms[0]); err == nil {
			return canonical, nil
		}
	}
	ips, port, unknown := resolve(ctx, own)
	for _, addr := range addresses {
		canonical, err := datadir.CanonicalAddress(addr)
		if err != nil {
			return own, nil //nolint:nilerr // checkInitialPeers reports the invalid address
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
