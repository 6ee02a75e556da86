// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/flowcontrol/connlimit"
	"github.com/hawserdb/hawser/internal/proc/fdlimit"
)

// listeners are the TCP ports of a node. Gossip opens its own, at the address gossip.
type listeners struct {
	client, peer, http net.Listener
	gossip             string
}

func listen(ctx context.Context, cfg Config) (listeners, error) {
	var l listeners
	for _, p := range []struct {
		what, flag, addr string
		into             *net.Listener
	}{
		{"client", "--client-addr", cfg.ClientAddr, &l.client},
		{"peer", "--peer-addr", cfg.PeerAddr, &l.peer},
		{"http", "--http-addr", cfg.HTTPAddr, &l.http},
	} {
		opened, _, err := listenAt(ctx, cfg.Tuning.Ports, p.addr)
		if err != nil {
			return listeners{}, errors.Join(listenError(p.what, p.flag, err), l.close())
		}
		*p.into = opened
	}
	var err error
	if l.gossip, err = probeGossip(ctx, cfg.Tuning.Ports, cfg.GossipAddr); err != nil {
		return listeners{}, errors.Join(listenError("gossip", "--gossip-addr", err), l.close())
	}
	l.http = connlimit.New(l.http, cmp.Or(cfg.Tuning.HTTPConnections, fdlimit.HTTP(fdlimit.Limit())))
	return l, nil
}

func listenError(what, flag string, err error) error {
	if _, isUnknown := errors.AsType[*net.DNSError](err); isUnknown {
		return fmt.Errorf("%s address: %w", what, err)
	}
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		return fmt.Errorf("%s address: %w; this machine has no such address, choose another with %s", what, err, flag)
	}
	return fmt.Errorf("%s address: %w; stop the process that has the port, or choose another with %s", what, err, flag)
}

// listenAt listens at addr and returns how it is written with an IP address. For a name it
// takes the first address that this machine has, IPv4 before IPv6. A name without one is a
// *net.DNSError: the DNS may still have the address that the machine had before.
func listenAt(ctx context.Context, ports gossip.Ports, addr string) (net.Listener, string, error) {
	host, port, err := net.SplitHostPort(addr)
	if _, notIP := netip.ParseAddr(host); err != nil || host == "" || notIP == nil {
		l, err := ports.Listen(ctx, "tcp", addr)
		return l, addr, err
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, "", err
	}
	slices.SortFunc(ips, func(a, b netip.Addr) int { return a.Unmap().Compare(b.Unmap()) })
	for _, ip := range ips {
		at := net.JoinHostPort(ip.Unmap().String(), port)
		if l, err := ports.Listen(ctx, "tcp", at); !errors.Is(err, syscall.EADDRNOTAVAIL) {
			return l, at, err
		}
	}
	return nil, "", &net.DNSError{Err: fmt.Sprintf("this machine has none of its addresses %v", ips), Name: host}
}

// probeGossip returns where to gossip. It reports a port that is taken at the start, and not
// only when the node belongs to a cluster and begins to gossip.
func probeGossip(ctx context.Context, ports gossip.Ports, addr string) (string, error) {
	tcp, at, err := listenAt(ctx, ports, addr)
	if err == nil {
		err = tcp.Close()
	}
	if err != nil {
		return "", err
	}
	udp, err := ports.ListenPacket(ctx, "udp", at)
	if err != nil {
		return "", err
	}
	return at, udp.Close()
}

func (l listeners) close() error {
	var errs []error
	for _, open := range []net.Listener{l.client, l.peer, l.http} {
		if open != nil {
			errs = append(errs, open.Close())
		}
	}
	return errors.Join(errs...)
}
