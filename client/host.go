// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"
)

// maxAddresses is the maximum number of endpoints for one host name.
const maxAddresses = 8

// host connects an endpoint to one of the addresses of a host name. By itself, gRPC would stay with
// the first address that accepts a connection, even if that node is frozen.
type host struct {
	name, port string
	// index selects the address. Each endpoint of the name has a different index.
	index int
	// onResolve is called on each connection with the number of addresses. It reports whether it added
	// endpoints.
	onResolve func(n int) bool
	lookup    func(ctx context.Context, name string) ([]string, error)
	dial      func(ctx context.Context, network, address string) (net.Conn, error)
}

// isNamed reports whether address has a host name that this process resolves itself, rather than
// through a proxy.
func isNamed(address string) bool {
	name, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if _, err := netip.ParseAddr(name); err == nil {
		return false
	}
	proxy, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: address}})
	return err == nil && proxy == nil
}

// errMoreAddresses fails the connection attempt that discovered more addresses. The waiting call can then
// retry on any of them, instead of waiting for this one.
var errMoreAddresses = errors.New("the name has several addresses, and each is an endpoint from now on")

func newHost(address string, index int, found func(int) bool) *host {
	name, port, _ := net.SplitHostPort(address) // isNamed has split it
	var dialer net.Dialer
	return &host{name: name, port: port, index: index, onResolve: found, lookup: net.DefaultResolver.LookupHost, dial: dialer.DialContext}
}

// connect dials the endpoint's address. A node may have both an IPv4 and an IPv6 address, which
// count as one endpoint. connect tries IPv6 if IPv4 does not connect within half of the timeout.
func (h *host) connect(ctx context.Context, _ string) (net.Conn, error) {
	all, err := h.lookup(ctx, h.name)
	if err != nil {
		return nil, err
	}
	slices.Sort(all)
	four, six := families(slices.Compact(all))
	n := max(len(four), len(six))
	if h.onResolve(n) {
		return nil, errMoreAddresses
	}
	if n < 2 {
		return h.dial(ctx, "tcp", net.JoinHostPort(h.name, h.port))
	}
	at := func(family []string) string { return net.JoinHostPort(family[h.index%len(family)], h.port) }
	switch {
	case len(six) == 0:
		return h.dial(ctx, "tcp", at(four))
	case len(four) > 0:
		first, cancel := halfDeadline(ctx)
		defer cancel()
		if conn, err := h.dial(first, "tcp", at(four)); err == nil {
			return conn, nil
		}
	}
	return h.dial(ctx, "tcp", at(six))
}

// halfDeadline returns a context that ends after half of ctx's remaining time.
func halfDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	end, limited := ctx.Deadline()
	if !limited {
		return context.WithTimeout(ctx, connectTimeout/2)
	}
	return context.WithTimeout(ctx, time.Until(end)/2)
}

func families(addresses []string) (four, six []string) {
	for _, a := range addresses {
		if ip, err := netip.ParseAddr(a); err == nil && ip.Unmap().Is4() {
			four = append(four, a)
		} else {
			six = append(six, a)
		}
	}
	return four, six
}

// addAddresses adds endpoints for a name that resolves to n addresses, and reports whether it added any.
func (r *router) addAddresses(address string, n int) (more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	have := 0
	for _, e := range r.endpoints {
		if e.configured && e.address == address {
			have++
		}
	}
	for ; have > 0 && have < min(n, maxAddresses) && !r.closed; have++ {
		e, err := r.newEndpoint(address, have)
		if err != nil {
			return more
		}
		e.configured, more = true, true
		r.endpoints = append(r.endpoints, e)
	}
	return more
}
