// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/gossip"
)

// Warnings describes the settings with which a node starts, but probably cannot form a cluster: it
// joins other machines, yet listens on loopback or advertises it. They are not errors of
// [Config.Check], because a proxy may forward the ports.
func (c Config) Warnings(ctx context.Context) []string {
	c = c.withDefaults()
	names := loopbackNames{resolver: c.Tuning.Resolver, known: map[string]netip.Addr{}}
	if names.resolver == nil {
		names.resolver = net.DefaultResolver
	}
	var warnings []string
	for _, p := range []struct {
		flag, addr string
		// isForClients is set if loopback is a usual choice, so that only a host name is suspicious.
		isForClients bool
	}{
		{"--peer-addr", c.PeerAddr, false},
		{"--gossip-addr", c.GossipAddr, false},
		{"--client-addr", c.ClientAddr, true},
		{"--http-addr", c.HTTPAddr, true},
	} {
		if p.isForClients && listener.IsLoopback(p.addr) {
			continue
		}
		if ip := names.find(ctx, p.addr); ip.IsValid() {
			warnings = append(warnings, fmt.Sprintf(
				"%s %s listens only on loopback (%s), which other machines cannot reach; listen on 0.0.0.0, and set --advertise-host", p.flag, p.addr, ip))
		}
	}
	// Gossip advertises the IP address of a host name only if it is bound to all interfaces.
	isAdvertised := listener.IsUnspecified(c.GossipAddr) || listener.IsLoopback(net.JoinHostPort(c.AdvertiseHost, "0"))
	if ip := names.find(ctx, c.AdvertiseHost); ip.IsValid() && isAdvertised {
		warnings = append(warnings, fmt.Sprintf(
			"--advertise-host %s is a loopback address on this machine (%s), so other nodes cannot gossip with this node; correct the setting or /etc/hosts", c.AdvertiseHost, ip))
	}
	isRemote := func(addr string) bool { return !names.find(ctx, addr).IsValid() }
	if len(warnings) == 0 || !slices.ContainsFunc(c.Join, isRemote) {
		return nil
	}
	return warnings
}

// loopbackNames finds the hosts that resolve to loopback. It looks up each name once.
type loopbackNames struct {
	resolver gossip.Resolver
	known    map[string]netip.Addr
}

// find returns the loopback address of a host or host:port. It returns the zero value if a listener
// would prefer another address of the host, or if the host does not resolve.
func (l loopbackNames) find(ctx context.Context, addr string) netip.Addr {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = strings.Trim(addr, "[]")
	}
	if ip, ok := l.known[host]; ok || host == "" {
		return ip
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		if ips, _ := l.resolver.LookupNetIP(ctx, "ip", host); len(ips) > 0 {
			ip = slices.MinFunc(ips, func(a, b netip.Addr) int { return a.Unmap().Compare(b.Unmap()) })
		}
	}
	if !ip.IsLoopback() {
		ip = netip.Addr{}
	}
	l.known[host] = ip.Unmap()
	return ip.Unmap()
}
