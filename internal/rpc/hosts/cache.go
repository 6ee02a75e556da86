// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package hosts resolves the host names of nodes, and remembers the answers, so that nodes and clients
// keep working while their name server is slow or down. A remembered address may be outdated.
package hosts

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

const (
	// lookupTimeout limits one lookup. A resolver waits 5 s for each dead server and search domain.
	lookupTimeout = time.Minute
	// firstAnswerWait replaces Config.Wait for the addresses in Config.Known, which are more likely to
	// have changed.
	firstAnswerWait = time.Second
	// maxNames limits the remembered names. The least recently used name is dropped.
	maxNames = 256
)

// LookupFunc asks the name server, as net.Resolver.LookupNetIP does.
type LookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

// Table holds the addresses of each host name.
type Table map[string][]netip.Addr

// Config configures a [Cache]. Lookup is required.
type Config struct {
	Lookup LookupFunc
	// Wait is the age of a lookup at which callers take the previous answer.
	Wait time.Duration
	// ForgetRemoved drops the addresses of a name that no longer exists. Set it unless a handshake
	// checks which node answers, because the addresses may belong to another machine by then.
	ForgetRemoved bool
	// Known holds the answers of an earlier process.
	Known Table
	// Save, if not nil, receives all answers after a change. One goroutine calls it.
	Save func(Table)
}

// Cache is a resolver that falls back on the last answer for a name. It is safe for concurrent use.
type Cache struct {
	cfg   Config
	tasks async.Group
	// changed has capacity 1, and signals that Config.Save is due.
	changed chan struct{}

	mu       sync.Mutex // guards the fields below, and all entries
	names    map[string]*entry
	isClosed bool
}

// entry holds the knowledge about one name.
type entry struct {
	// ips is the last answer, or nil. err is the error of the last lookup.
	ips []netip.Addr
	err error
	// done is closed when the lookup in flight ends, and is nil if there is none. Callers wait for it
	// until waitEnd, or longer if ips is nil.
	done    chan struct{}
	waitEnd time.Time
}

// Open returns a cache. The caller must call Close.
func Open(cfg Config) *Cache {
	c := &Cache{cfg: cfg, names: map[string]*entry{}, changed: make(chan struct{}, 1)}
	for host, ips := range cfg.Known {
		c.names[host] = &entry{ips: ips}
	}
	if cfg.Save != nil {
		c.tasks.Go(c.saveChanges)
	}
	return c
}

// Close cancels the lookups in flight, and waits for them.
func (c *Cache) Close() {
	c.mu.Lock()
	c.isClosed = true
	c.mu.Unlock()
	c.tasks.Close()
}

// LookupNetIP returns the IPv4 and IPv6 addresses of host. It always asks the name server, but returns
// the previous answer if the lookup is slow or fails. The lookup continues after ctx has ended, so a
// caller with a short timeout succeeds in a later attempt.
func (c *Cache) LookupNetIP(ctx context.Context, _, host string) ([]netip.Addr, error) {
	c.mu.Lock()
	if c.isClosed {
		c.mu.Unlock()
		return nil, net.ErrClosed
	}
	e := c.refreshLocked(host)
	done := e.done
	var enough <-chan time.Time
	if len(e.ips) > 0 {
		enough = time.After(time.Until(e.waitEnd))
	}
	c.mu.Unlock()
	select {
	case <-done:
	case <-enough:
	case <-ctx.Done():
		return nil, &net.DNSError{Name: host, Err: "the name server has not answered yet", IsTimeout: true, UnwrapErr: ctx.Err()}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(e.ips) == 0 {
		return nil, e.err
	}
	return slices.Clone(e.ips), nil
}

// Prefetch starts a lookup of host, unless the cache has an entry for it.
func (c *Cache) Prefetch(host string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isClosed && c.names[host] == nil {
		c.refreshLocked(host)
	}
}

// KeepRemoved clears Config.ForgetRemoved.
func (c *Cache) KeepRemoved() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cfg.ForgetRemoved = false
}

// Failure returns the error of the last lookup of host, or nil.
func (c *Cache) Failure(host string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.names[host]; e != nil {
		return e.err
	}
	return nil
}

// refreshLocked returns the entry of host, with a lookup in flight.
func (c *Cache) refreshLocked(host string) *entry {
	e := c.names[host]
	if e == nil {
		c.evictLocked()
		e = &entry{}
		c.names[host] = e
	}
	if e.done != nil {
		return e
	}
	wait := c.cfg.Wait
	if e.waitEnd.IsZero() {
		wait = firstAnswerWait
	}
	e.done = make(chan struct{})
	e.waitEnd = time.Now().Add(wait)
	c.tasks.Go(func(ctx context.Context) { c.lookUp(ctx, host, e) })
	return e
}

func (c *Cache) evictLocked() {
	if len(c.names) < maxNames {
		return
	}
	oldest := ""
	for host, e := range c.names {
		if oldest == "" || e.waitEnd.Before(c.names[oldest].waitEnd) {
			oldest = host
		}
	}
	delete(c.names, oldest)
}

func (c *Cache) lookUp(ctx context.Context, host string, e *entry) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	answer, err := c.cfg.Lookup(ctx, "ip", host)
	if err == nil && len(answer) == 0 {
		err = &net.DNSError{Name: host, Err: "the name has no address", IsNotFound: true}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	close(e.done)
	e.done = nil
	e.err = err
	if c.cfg.ForgetRemoved && IsNotFound(err) {
		e.ips = nil
	}
	if err != nil {
		return
	}
	previous := e.ips
	e.ips = nil
	for _, ip := range answer {
		e.ips = append(e.ips, ip.Unmap())
	}
	if !slices.Equal(sorted(previous), sorted(e.ips)) { // name servers rotate their answers
		select {
		case c.changed <- struct{}{}:
		default:
		}
	}
}

// IsNotFound reports whether err is a name server's answer that a name does not exist.
func IsNotFound(err error) bool {
	failure, ok := errors.AsType[*net.DNSError](err)
	return ok && failure.IsNotFound
}

// ConfirmNotFound returns err, the error of r for host, unless err wrongly reports that the name does not
// exist. Go prefers that answer for the bare name to a failure in a search domain, and other systems than
// Linux also give it while the name server is unreachable.
func ConfirmNotFound(ctx context.Context, r *net.Resolver, host string, err error) error {
	if !IsNotFound(err) {
		return err
	}
	if runtime.GOOS == "linux" {
		strict := &net.Resolver{PreferGo: true, StrictErrors: true, Dial: r.Dial}
		if _, again := strict.LookupIPAddr(ctx, host); IsNotFound(again) {
			return err
		}
	}
	return &net.DNSError{Name: host, Err: "no such host, or its name server is failing", IsTemporary: true}
}

func sorted(ips []netip.Addr) []netip.Addr {
	return slices.SortedFunc(slices.Values(ips), netip.Addr.Compare)
}

// saveChanges calls Config.Save after each change, until ctx ends.
func (c *Cache) saveChanges(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.changed:
		}
		c.cfg.Save(c.table())
	}
}

func (c *Cache) table() Table {
	c.mu.Lock()
	defer c.mu.Unlock()
	table := Table{}
	for host, e := range c.names {
		if len(e.ips) > 0 {
			table[host] = e.ips
		}
	}
	return table
}
