// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/hawserdb/hawser"
)

// Resolver resolves host names, as a *net.Resolver does.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// lookupFunc is the method of a [Resolver].
type lookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

// endpoint resolves host:port to one IP address and port. Given a host name, memberlist would bind
// every interface.
func endpoint(ctx context.Context, what, addr string) (netip.AddrPort, error) {
	ips, port, err := resolveAll(ctx, net.DefaultResolver.LookupNetIP, what, addr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	return netip.AddrPortFrom(ips[0], port), nil
}

// resolveAll resolves host:port to at least one IP address, and a port. If the host has IPv4
// addresses, resolveAll returns only those, so that every machine picks the same address.
func resolveAll(ctx context.Context, lookup lookupFunc, what, addr string) ([]netip.Addr, uint16, error) {
	bad := func(msg string, err error) ([]netip.Addr, uint16, error) {
		return nil, 0, &hawser.Error{Code: hawser.CodeInvalid, Op: what, Key: addr, Msg: msg, Err: err}
	}
	host, service, err := net.SplitHostPort(addr)
	if err != nil {
		return bad("must be host:port", err)
	}
	port, err := strconv.ParseUint(service, 10, 16)
	if err != nil {
		return bad("port must be a number below 65536", nil)
	}
	if host == "" { // all interfaces, as for the node's other ports
		return []netip.Addr{netip.IPv4Unspecified()}, uint16(port), nil
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}, uint16(port), nil
	}
	found, err := lookup(ctx, "ip", host)
	if err != nil {
		return bad("", err)
	}
	if len(found) == 0 {
		return bad("the host resolves to no address", nil)
	}
	var ips []netip.Addr
	for _, ip := range found {
		ips = append(ips, ip.Unmap())
	}
	if slices.ContainsFunc(ips, netip.Addr.Is4) {
		ips = slices.DeleteFunc(ips, netip.Addr.Is6)
	}
	return ips, uint16(port), nil
}

// advertised returns the address to advertise, based on the configuration and the bound address.
// current is the IP address that is advertised now, or zero.
func advertised(ctx context.Context, cfg *Config, bound netip.AddrPort, current netip.Addr) (netip.AddrPort, error) {
	if cfg.AdvertiseAddr == "" {
		if bound.Addr().IsUnspecified() {
			return netip.AddrPort{}, &hawser.Error{
				Code: hawser.CodeInvalid, Op: "gossip address", Key: cfg.BindAddr,
				Msg: "is a wildcard address: set an advertise address that other nodes can reach",
			}
		}
		return bound, nil
	}
	isName := false
	ips, port, err := resolveAll(ctx, func(ctx context.Context, network, host string) ([]netip.Addr, error) {
		isName = true
		ips, err := cfg.Resolver.LookupNetIP(ctx, network, host)
		if err != nil && !current.IsValid() && !bound.Addr().IsUnspecified() { // advertise the bound address, so that the start does not wait until the name is in the DNS
			return []netip.Addr{bound.Addr()}, nil
		}
		return ips, err
	}, "gossip advertise address", cfg.AdvertiseAddr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	ip := ips[0]
	if isName {
		ip = chooseIP(ips, bound.Addr(), current, isLocal)
	}
	if ip.IsUnspecified() {
		return netip.AddrPort{}, &hawser.Error{Code: hawser.CodeInvalid, Op: "gossip advertise address", Key: cfg.AdvertiseAddr, Msg: "other nodes cannot reach this address"}
	}
	if port == 0 {
		port = bound.Port()
	}
	return netip.AddrPortFrom(ip, port), nil
}

// chooseIP returns the IP address to advertise for a host name that resolves to ips. After a
// restart, a DNS cache may still return the address of the node's previous container, so addresses
// of this machine take precedence. The current address wins ties, so that the choice is stable.
func chooseIP(ips []netip.Addr, bound, current netip.Addr, isLocal func(netip.Addr) bool) netip.Addr {
	if slices.Contains(ips, current) {
		ips = append([]netip.Addr{current}, ips...)
	}
	if !bound.IsUnspecified() {
		isNAT := bound.IsPrivate() && !slices.ContainsFunc(ips, func(ip netip.Addr) bool { return ip.IsPrivate() || ip.IsLoopback() })
		if isNAT {
			return ips[0]
		}
		return bound
	}
	if i := slices.IndexFunc(ips, isLocal); i >= 0 {
		return ips[i]
	}
	if current.IsValid() && isLocal(current) {
		return current
	}
	return ips[0]
}

// isLocal reports whether ip is assigned to a network interface of this machine.
func isLocal(ip netip.Addr) bool {
	addrs, err := net.InterfaceAddrs()
	return err == nil && slices.ContainsFunc(addrs, func(a net.Addr) bool {
		prefix, err := netip.ParsePrefix(a.String())
		return err == nil && prefix.Addr() == ip
	})
}

// AddressChanged resolves the advertised host name again, and reports whether the pool should
// advertise another address. A failed lookup is no change. memberlist cannot change its address,
// so the caller must then replace the pool.
func (p *Pool) AddressChanged(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, streamTimeout)
	defer cancel()
	next, err := advertised(ctx, p.cfg, p.bound, p.address.Addr())
	return err == nil && next != p.address
}
