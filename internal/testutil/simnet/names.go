// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// NameFault degrades the name server.
type NameFault struct {
	// Delay is added to each lookup.
	Delay time.Duration
	// Dead makes each lookup fail after the delay.
	Dead bool
}

// SetName makes a host name resolve to ip.
func (n *Net) SetName(name string, ip netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.names[name] = ip
}

// InjectNames injects a fault of the name server, and returns a function that removes it. The fault
// affects the lookups that begin meanwhile.
func (n *Net) InjectNames(f NameFault) (remove func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.nameFaults = append(n.nameFaults, &f)
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.nameFaults = slices.DeleteFunc(n.nameFaults, func(other *NameFault) bool { return other == &f })
	}
}

// LookupNetIP resolves a host name, as a net.Resolver does.
func (h *Host) LookupNetIP(ctx context.Context, _, name string) ([]netip.Addr, error) {
	h.net.mu.Lock()
	ip, isKnown := h.net.names[name]
	var worst NameFault
	for _, f := range h.net.nameFaults {
		worst = NameFault{Delay: max(worst.Delay, f.Delay), Dead: worst.Dead || f.Dead}
	}
	h.net.mu.Unlock()
	select {
	case <-time.After(latency + worst.Delay):
	case <-ctx.Done():
	}
	switch {
	case worst.Dead || ctx.Err() != nil:
		return nil, &net.DNSError{Name: name, Err: "i/o timeout", IsTimeout: true, UnwrapErr: ctx.Err()}
	case !isKnown:
		return nil, &net.DNSError{Name: name, Err: "no such host", IsNotFound: true}
	}
	return []netip.Addr{ip}, nil
}

func (h *Host) resolve(ctx context.Context, address string) (netip.AddrPort, error) {
	name, port, err := net.SplitHostPort(address)
	if err != nil || net.ParseIP(name) != nil {
		return netip.ParseAddrPort(address)
	}
	ips, err := h.LookupNetIP(ctx, "ip", name)
	if err != nil {
		return netip.AddrPort{}, err
	}
	return netip.ParseAddrPort(net.JoinHostPort(ips[0].String(), port))
}
