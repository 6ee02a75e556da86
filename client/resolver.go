// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/hawserdb/hawser/internal/rpc/hosts"
)

// lookupWait is how long a connection waits for the name server if the name has resolved before.
const lookupWait = 100 * time.Millisecond

// resolver looks up the host names of a client. It is safe for concurrent use.
type resolver struct {
	cache *hosts.Cache
	// configured holds the names of the configured endpoints. The first connection looks up all of
	// them, so that a later failover does not depend on the name server.
	configured []string
}

// newResolver returns a resolver for a client with the given endpoints. The caller closes its cache.
func newResolver(endpoints []string, lookup hosts.LookupFunc) *resolver {
	r := &resolver{cache: hosts.Open(hosts.Config{Lookup: lookup, Wait: lookupWait, ForgetRemoved: true})}
	for _, address := range endpoints {
		if isNamed(address) {
			name, _, _ := net.SplitHostPort(address) // isNamed has validated the address
			r.configured = append(r.configured, name)
		}
	}
	return r
}

// lookupHost asks the system's resolver. Unlike LookupNetIP of package net, it keeps IPv6 zones.
func lookupHost(ctx context.Context, _, name string) ([]netip.Addr, error) {
	found, err := net.DefaultResolver.LookupIPAddr(ctx, name)
	var ips []netip.Addr
	for _, address := range found {
		if ip, ok := netip.AddrFromSlice(address.IP); ok {
			ips = append(ips, ip.WithZone(address.Zone))
		}
	}
	return ips, hosts.ConfirmNotFound(ctx, net.DefaultResolver, name, err)
}

// resolve returns at least one address of name, or an error.
func (r *resolver) resolve(ctx context.Context, name string) ([]string, error) {
	for _, other := range r.configured {
		if other != name {
			r.cache.Prefetch(other)
		}
	}
	ips, err := r.cache.LookupNetIP(ctx, "ip", name)
	var addresses []string
	for _, ip := range ips {
		addresses = append(addresses, ip.String())
	}
	return addresses, err
}
