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

// fallbackDelay is the head start of a node's IPv4 address over its IPv6 address.
const fallbackDelay = 300 * time.Millisecond

// maxAddresses is the maximum number of endpoints for one host name.
const maxAddresses = 8

// host connects an endpoint to one of the addresses of a host name. By itself, gRPC would stay with
// the first address that accepts a connection, even if that node is frozen.
type host struct {
	name, port string
	// index selects one of the addresses to which the host name resolves. Endpoints that share a
	// host name have different indexes.
	index int
	// onResolve is called for each new connection, with the number of addresses to which the name
	// resolved. It reports whether it added endpoints.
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

// errMoreAddresses ends a connection attempt that has discovered more addresses for its host name.
// The waiting call can then retry on any of the addresses, instead of waiting for this connection.
var errMoreAddresses = errors.New("the name has several addresses, and each is an endpoint from now on")

func newHost(address string, index int, names *resolver, found func(int) bool) *host {
	name, port, _ := net.SplitHostPort(address) // isNamed has already validated the address
	var dialer net.Dialer
	return &host{name: name, port: port, index: index, onResolve: found, lookup: names.resolve, dial: dialer.DialContext}
}

// connect dials the endpoint's address. A node may have both an IPv4 and an IPv6 address, which
// count as one endpoint.
func (h *host) connect(ctx context.Context, _ string) (net.Conn, error) {
	all, err := h.lookup(ctx, h.name)
	if err != nil {
		return nil, err
	}
	slices.Sort(all)
	four, six := families(slices.Compact(all))
	if h.onResolve(max(len(four), len(six))) {
		return nil, errMoreAddresses
	}
	at := func(family []string) string { return net.JoinHostPort(family[h.index%len(family)], h.port) }
	switch {
	case len(six) == 0:
		return h.dial(ctx, "tcp", at(four))
	case len(four) == 0:
		return h.dial(ctx, "tcp", at(six))
	}
	return h.dialEither(ctx, at(four), at(six))
}

// dialEither returns the first connection to one of two addresses. It dials fallback only if
// primary fails, or does not connect within fallbackDelay.
func (h *host) dialEither(ctx context.Context, primary, fallback string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	dial := func(address string) (net.Conn, error) {
		conn, err := h.dial(ctx, "tcp", address)
		if err == nil {
			cancel() // ends the other dial
		}
		return conn, err
	}
	var first net.Conn
	var firstErr error
	done := make(chan struct{})
	go func() {
		defer close(done)
		first, firstErr = dial(primary)
	}()
	select {
	case <-done:
		if firstErr == nil {
			return first, nil
		}
	case <-time.After(fallbackDelay):
	}
	second, err := dial(fallback)
	<-done
	if err != nil {
		return first, firstErr
	}
	if firstErr == nil {
		_ = first.Close() // the connection is unused
	}
	return second, nil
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
