// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// lookupWait is how long a connection waits for the name server if the name has resolved before.
	lookupWait = 100 * time.Millisecond
	// lookupTimeout covers several name servers and search domains that do not respond.
	lookupTimeout = time.Minute
	// maxNames limits the number of advertised host names that a resolver remembers.
	maxNames = 64
)

// resolver looks up host names, and remembers their addresses for the time when the name server is
// slow or down. A lookup outlives the connection attempt that started it, so that the next attempt
// can use its result. A resolver is safe for concurrent use.
type resolver struct {
	lookup func(ctx context.Context, name string) ([]string, error)
	// configured holds the names of the configured endpoints. The first connection looks up all of
	// them, so that a later failover does not depend on the name server.
	configured []string

	ctx     context.Context //nolint:containedctx // stops the lookups
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu    sync.Mutex // guards names and their fields
	names map[string]*resolvedName
}

// resolvedName holds the results of the lookups of one host name.
type resolvedName struct {
	// addresses is the result of the last successful lookup, and err the error of the last lookup.
	addresses []string
	err       error
	// done is closed when the lookup in flight ends. It is nil between lookups.
	done chan struct{}
}

// newResolver returns a resolver for a client with the given endpoints. The caller calls close.
func newResolver(endpoints []string) *resolver {
	r := &resolver{lookup: lookupHost, names: map[string]*resolvedName{}}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	for _, address := range endpoints {
		if isNamed(address) {
			name, _, _ := net.SplitHostPort(address) // isNamed has validated the address
			r.configured = append(r.configured, name)
		}
	}
	return r
}

// lookupHost asks the system's resolver. Unlike LookupHost of package net, it returns as soon as ctx
// is canceled.
func lookupHost(ctx context.Context, name string) ([]string, error) {
	found, err := net.DefaultResolver.LookupIPAddr(ctx, name)
	var addresses []string
	for _, ip := range found {
		addresses = append(addresses, ip.String())
	}
	return addresses, err
}

// resolve returns at least one address of name. It returns the addresses of an earlier lookup if
// the name server fails, or takes longer than lookupWait.
func (r *resolver) resolve(ctx context.Context, name string) ([]string, error) {
	r.mu.Lock()
	if r.ctx.Err() != nil {
		r.mu.Unlock()
		return nil, errClosed
	}
	if len(r.names) == 0 {
		for _, other := range r.configured {
			r.refreshLocked(other) //nolint:contextcheck // all dials share a lookup
		}
	}
	n := r.refreshLocked(name) //nolint:contextcheck // all dials share a lookup
	done := n.done
	var useKnown <-chan time.Time
	if len(n.addresses) > 0 {
		useKnown = time.After(lookupWait)
	}
	r.mu.Unlock()

	select {
	case <-done:
	case <-useKnown:
	case <-ctx.Done():
		return nil, fmt.Errorf("lookup %s: %w", name, ctx.Err())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(n.addresses) == 0 {
		return nil, n.err
	}
	return slices.Clone(n.addresses), nil
}

// refreshLocked starts a lookup of name, unless one is in flight.
func (r *resolver) refreshLocked(name string) *resolvedName {
	n := r.names[name]
	if n == nil {
		r.evictLocked()
		n = &resolvedName{}
		r.names[name] = n
	}
	if n.done == nil {
		n.done = make(chan struct{})
		r.running.Go(func() { r.run(name, n) })
	}
	return n
}

// evictLocked forgets an advertised name if the resolver is full.
func (r *resolver) evictLocked() {
	for name := range r.names {
		if len(r.names) >= len(r.configured)+maxNames && !slices.Contains(r.configured, name) {
			delete(r.names, name)
		}
	}
}

// run looks up name, and records the result in n.
func (r *resolver) run(name string, n *resolvedName) {
	ctx, cancel := context.WithTimeout(r.ctx, lookupTimeout)
	defer cancel()
	addresses, err := r.lookup(ctx, name)
	if err == nil && len(addresses) == 0 {
		err = &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	dnsErr, ok := errors.AsType[*net.DNSError](err)
	isRemoved := ok && dnsErr.IsNotFound // the old address may belong to another machine by now

	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil || isRemoved {
		n.addresses = addresses
	}
	n.err = err
	close(n.done)
	n.done = nil
}

// close ends the lookups and waits for them. It is idempotent.
func (r *resolver) close() {
	r.mu.Lock()
	r.cancel()
	r.mu.Unlock()
	r.running.Wait()
}
