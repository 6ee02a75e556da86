// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package connlimit limits the connections of the HTTP port, so that no caller can block the
// others.
//
// A connection is safe from eviction while it carries a request that holds a slot ([Enter]) or a
// probe ([Probe]). Any other connection, whether idle, silent or unauthenticated, may be closed to
// admit a new one.
//
// Up to 32 connections are reserved and have no slots, so that probes and administrators can always
// connect. Streams leave up to 64 slots for short requests, and package flowcontrol divides streams
// and slots among identities.
//
// The package starts no goroutines.
package connlimit

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/flowcontrol"
)

const (
	// grace is the time for which a connection without an active request is protected from
	// eviction. A request or the end of a response may still be in transit.
	grace = 250 * time.Millisecond
	// probeTime is the maximum time for which a health probe or metrics scrape protects its
	// connection from eviction.
	probeTime = 2 * time.Second
	// pollInterval is the interval at which a waiting connection or request checks for capacity.
	pollInterval = 2 * time.Millisecond
)

// Listener is a listener with a limited number of connections. Create one with [New].
type Listener struct {
	net.Listener
	maxConns       int
	slots, streams *flowcontrol.FairSemaphore
	// isCrowded is set while a new connection waits for capacity.
	isCrowded, isClosed atomic.Bool
	began               time.Time

	mu   sync.Mutex
	open map[*conn]struct{} // guarded by mu
}

// New wraps l to allow at most limit open connections, plus one that is waiting.
func New(l net.Listener, limit int) *Listener {
	limit = max(limit, 3)
	slots := limit - eighth(limit, 32)
	return &Listener{
		Listener: l, maxConns: limit, slots: flowcontrol.NewFairSemaphore(slots, 7), streams: flowcontrol.NewFairSemaphore(slots-eighth(slots, 64), 3),
		began: time.Now(), open: map[*conn]struct{}{},
	}
}

// Streams returns the streams and waiting requests of the identity with the most streams, and that identity's limit.
func (r *Listener) Streams() (open, limit int) { return r.streams.Fullest() }

// eighth returns n/8, clamped to the range 1 to limit.
func eighth(n, limit int) int { return min(max(n/8, 1), limit) }

// conn is a connection of a [Listener]. Its remote address points back to it, so that it can be found
// through any wrapper.
type conn struct {
	net.Conn
	listener *Listener
	// safeUntil is the time until which the connection cannot be evicted, as a time.Duration since
	// the listener's creation.
	safeUntil atomic.Int64
}

type addr struct {
	net.Addr
	conn *conn
}

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return addr{c.Conn.RemoteAddr(), c} }

// Close implements net.Conn.
func (c *conn) Close() error {
	c.listener.mu.Lock()
	delete(c.listener.open, c)
	c.listener.mu.Unlock()
	return c.Conn.Close()
}

// keep protects the connection from eviction for d from now.
func (c *conn) keep(d time.Duration) { c.safeUntil.Store(int64(time.Since(c.listener.began) + d)) }

// Accept implements net.Listener. At the limit, it waits until it can evict a connection.
func (r *Listener) Accept() (net.Conn, error) {
	raw, err := r.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: raw, listener: r}
	defer r.isCrowded.Store(false)
	for !r.add(c) {
		if r.isClosed.Load() {
			_ = raw.Close()
			return nil, net.ErrClosed
		}
		r.isCrowded.Store(true)
		time.Sleep(pollInterval)
	}
	return c, nil
}

// Close implements net.Listener.
func (r *Listener) Close() error {
	r.isClosed.Store(true)
	return r.Listener.Close()
}

// add registers c and reports whether there was capacity. At the limit, it evicts the connection
// whose protection from eviction ended earliest.
func (r *Listener) add(c *conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.open) >= r.maxConns {
		var idlest *conn
		oldest := int64(time.Since(r.began))
		for other := range r.open {
			if until := other.safeUntil.Load(); until < oldest {
				idlest, oldest = other, until
			}
		}
		if idlest == nil {
			return false
		}
		delete(r.open, idlest)
		_ = idlest.Conn.Close() // does not block; the server notices at its next read or write
	}
	c.keep(grace)
	r.open[c] = struct{}{}
	return true
}

type connKey struct{}

// WithConn is an http.Server ConnContext function that lets requests find their connection.
func WithConn(ctx context.Context, c net.Conn) context.Context {
	if a, ok := c.RemoteAddr().(addr); ok {
		return context.WithValue(ctx, connKey{}, a.conn)
	}
	return ctx
}

// Begin must be called first for every request. While other connections are waiting, it sets
// "Connection: close" on the response, so that the client reconnects instead of reusing an evicted
// connection.
func Begin(w http.ResponseWriter, r *http.Request) {
	if c, ok := r.Context().Value(connKey{}).(*conn); ok {
		if c.keep(grace); c.listener.isCrowded.Load() {
			w.Header().Set("Connection", "close")
		}
	}
}

// Probe protects the connection of a health probe or metrics scrape from eviction until leave is
// called, for at most two seconds.
func Probe(r *http.Request) (leave func()) {
	c, ok := r.Context().Value(connKey{}).(*conn)
	if !ok {
		return func() {}
	}
	c.keep(probeTime)
	return func() { c.keep(grace) }
}

const (
	// forever is longer than any request.
	forever = 100 * 365 * 24 * time.Hour
	// maxUnauthenticatedBody is the size of the largest body buffered for an unauthenticated
	// caller.
	maxUnauthenticatedBody = 64 << 10
)

// Caller identifies the sender of a request.
type Caller struct {
	// Identity is empty while access control is off.
	Identity string
	IsAdmin  bool
	// AuthErr is the authentication error. It is nil if the caller is authenticated or needs no
	// identity.
	AuthErr error
}

type callerKey struct{}

// WithCaller returns a context that carries c for [Enter].
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerOf returns the Caller set by [WithCaller], or the zero Caller.
func CallerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

var (
	errNoSlot error = &hawser.Error{
		Code: hawser.CodeOverloaded, Op: "request", Msg: "you have too many concurrent requests on this node; retry shortly or use another node",
	}
	errStreams error = &hawser.Error{
		Code: hawser.CodeOverloaded, Op: "request",
		Msg: "you have too many open streams and waiting requests on this node; close some or use another node",
	}
)

// Enter acquires a slot for a request until leave is called. isStream marks a long-running request
// that waits for events. The error matches hawser.ErrOverloaded if the caller has used its share.
//
// An unauthenticated caller gets no slot. Enter buffers its body first, so that a slow sender holds
// no resources, and returns [Caller.AuthErr] if the body is too large. A request that did not
// arrive through a [Listener] is always admitted.
func Enter(w http.ResponseWriter, r *http.Request, isStream bool) (leave func(), err error) {
	c, ok := r.Context().Value(connKey{}).(*conn)
	who := CallerOf(r.Context())
	switch {
	case !ok:
		return func() {}, nil
	case who.AuthErr != nil:
		body, err := io.ReadAll(io.LimitReader(r.Body, maxUnauthenticatedBody+1))
		if err != nil || len(body) > maxUnauthenticatedBody {
			_, _ = io.Copy(io.Discard, r.Body) // many clients read the response only after sending the whole body
			return nil, who.AuthErr
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		return func() {}, nil
	}
	c.keep(forever)
	release, err := c.listener.acquire(who, isStream)
	if err != nil {
		c.keep(grace)
		w.Header().Set("Connection", "close") // close the connection, because it may be occupying one of the reserved connections
		return nil, err
	}
	return func() { release(); c.keep(grace) }, nil
}

// acquire reserves capacity for one request. If the limit on concurrent requests is reached, it
// waits briefly, because most requests are short.
func (r *Listener) acquire(who Caller, isStream bool) (release func(), err error) {
	if isStream && !r.streams.TryAcquire(who.Identity, 1) {
		return nil, errStreams
	}
	endStream := func() {
		if isStream {
			r.streams.Release(who.Identity, 1)
		}
	}
	for began := time.Now(); !r.slots.TryAcquire(who.Identity, 1); time.Sleep(pollInterval) {
		if who.IsAdmin && !isStream {
			return func() {}, nil
		}
		if time.Since(began) > grace {
			endStream()
			return nil, errNoSlot
		}
	}
	return func() { r.slots.Release(who.Identity, 1); endStream() }, nil
}
