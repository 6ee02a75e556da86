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

const (
	listensOnLoopback = "%s %s listens only on loopback (%s), which other machines cannot reach; " +
		"listen on 0.0.0.0, and set --advertise-host"
	advertisesLoopback = "--advertise-host %s is a loopback address, which other machines cannot reach; " +
		"set it to this machine's name or address"
)

// Warnings describes the settings with which a node starts, but probably cannot form a cluster: it
// joins other machines, yet listens on loopback or advertises it. They are not errors of
// [Config.Check], because a proxy may forward the ports.
func (c Config) Warnings(ctx context.Context) []string {
	c = c.withDefaults()
	return append(c.loopbackWarnings(ctx), c.certificateWarnings()...)
}

// loopbackWarnings returns the warnings about addresses that other machines cannot reach.
func (c Config) loopbackWarnings(ctx context.Context) []string {
	names := loopbackNames{resolver: c.Tuning.Resolver, known: map[string]netip.Addr{}}
	if names.resolver == nil {
		names.resolver = net.DefaultResolver
	}
	var warnings []string
	for _, setting := range c.listenSettings() {
		if setting.isForClients && listener.IsLoopback(setting.addr) {
			continue
		}
		if ip := names.find(ctx, setting.addr); ip.IsValid() {
			warnings = append(warnings, fmt.Sprintf(listensOnLoopback, setting.flag, setting.addr, ip))
		}
	}
	// A name that only this machine resolves to loopback is harmless; see ownNameResolver.
	if listener.IsLoopback(net.JoinHostPort(c.AdvertiseHost, "0")) {
		warnings = append(warnings, fmt.Sprintf(advertisesLoopback, c.AdvertiseHost))
	}
	if len(warnings) == 0 {
		return nil
	}
	for _, addr := range c.Join {
		if !names.find(ctx, addr).IsValid() {
			return warnings
		}
	}
	return nil
}

// listenSetting is the address of one listener.
type listenSetting struct {
	flag, addr string
	// isForClients is set if loopback is a usual choice, so that only a host name is suspicious.
	isForClients bool
}

func (c Config) listenSettings() []listenSetting {
	return []listenSetting{
		{flag: "--peer-addr", addr: c.PeerAddr},
		{flag: "--gossip-addr", addr: c.GossipAddr},
		{flag: "--client-addr", addr: c.ClientAddr, isForClients: true},
		{flag: "--http-addr", addr: c.HTTPAddr, isForClients: true},
	}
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
	ip, ok := l.known[host]
	if !ok {
		ip = l.resolve(ctx, host)
		l.known[host] = ip
	}
	if !ip.IsLoopback() {
		return netip.Addr{}
	}
	return ip
}

// resolve returns the lowest address of host, with IPv4 first, or the zero value if host has none.
func (l loopbackNames) resolve(ctx context.Context, host string) netip.Addr {
	if host == "" {
		return netip.Addr{}
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip.Unmap()
	}
	ips, err := l.resolver.LookupNetIP(ctx, "ip", host)
	if err != nil || len(ips) == 0 {
		return netip.Addr{}
	}
	lowest := slices.MinFunc(ips, func(a, b netip.Addr) int {
		return a.Unmap().Compare(b.Unmap())
	})
	return lowest.Unmap()
}
