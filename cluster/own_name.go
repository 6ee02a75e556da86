// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/async"
)

// routeTimeout limits the lookups of the other members' names. It exceeds the time after which the
// cache returns a remembered address.
const routeTimeout = 1500 * time.Millisecond

// ownNameResolver resolves the host name that gossip advertises. Debian maps a machine's own name to
// 127.0.1.1, which members on other machines cannot reach.
type ownNameResolver struct {
	names gossip.Resolver
	// peers returns the hosts of the other members.
	peers func() []string
	// source returns this machine's address on the route to an address.
	source func(to netip.Addr) (netip.Addr, error)
}

// LookupNetIP implements gossip.Resolver. If there are members on other machines, it replaces loopback
// addresses with the addresses from which this machine reaches those members.
func (r ownNameResolver) LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	ips, err := r.names.LookupNetIP(ctx, network, host)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(ips, netip.Addr.IsLoopback) {
		return ips, nil
	}
	var sources []netip.Addr
	for _, found := range async.PollAll(ctx, routeTimeout, r.peers(), r.sourcesFor) {
		sources = append(sources, found...)
	}
	if len(sources) == 0 {
		return ips, nil
	}
	slices.SortFunc(sources, netip.Addr.Compare)
	return append(slices.DeleteFunc(ips, netip.Addr.IsLoopback), sources...), nil
}

// sourcesFor returns this machine's addresses on the routes to host, except on loopback.
func (r ownNameResolver) sourcesFor(ctx context.Context, host string) ([]netip.Addr, error) {
	ips, err := r.names.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, err
	}
	var sources []netip.Addr
	for _, ip := range slices.DeleteFunc(ips, netip.Addr.IsLoopback) {
		if source, err := r.source(ip); err == nil {
			sources = append(sources, source)
		}
	}
	return sources, nil
}

// sourceAddress returns this machine's address on the route to an address. It sends no packet.
func sourceAddress(to netip.Addr) (netip.Addr, error) {
	const anyPort = 9
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, anyPort)))
	if err != nil {
		return netip.Addr{}, err
	}
	local := conn.LocalAddr().(*net.UDPAddr).AddrPort()
	return local.Addr().Unmap(), conn.Close()
}

// peerHosts returns the hosts in the peer addresses of the other members.
func (n *Node) peerHosts() []string {
	var found []string
	for _, member := range n.addressBook.Addresses() {
		if member.ID != n.id {
			host, _, _ := net.SplitHostPort(member.Peer) // the address book has validated the address
			found = append(found, host)
		}
	}
	return found
}
