// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package connlimit bounds the connections of the HTTP port, so that no caller can block the others.
//
// A connection is safe while it carries a request that has a place ([Enter]) or a probe
// ([Probe]). Every other connection is closed when a new one needs its room: an idle one, a
// silent one, and one whose caller has not proved who it is.
//
// Up to 32 connections have no places. Probes and administrators get in through that
// reserve. Streams leave up to 64 places to short requests, and package flowcontrol divides streams and
// places among identities.
//
// The package starts no goroutine.
package connlimit

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/internal/flowcontrol"
)

const (
	// grace is how long a connection stays although it is not safe: its request may be on the way,
	// or the end of its answer.
	grace = 250 * time.Millisecond
	// probeTime is how long a probe keeps its connection safe.
	probeTime = 2 * time.Second
	// lookEvery is how often a waiting connection or request looks for room.
	lookEvery = 2 * time.Millisecond
)

// Room is a listener with a bounded number of connections. Make one with [New].
type Room struct {
	net.Listener
	most            int
	places, streams *flowcontrol.Places
	// isCrowded says that a new connection waits for room.
	isCrowded, isClosed atomic.Bool
	began               time.Time

	mu   sync.Mutex
	open map[*conn]struct{} // guarded by mu
}

// New returns l with at most so many connections, and one more that waits for room.
func New(l net.Listener, most int) *Room {
	most = max(most, 3)
	places := most - eighth(most, 32)
	return &Room{
		Listener: l, most: most, places: flowcontrol.NewPlaces(places, 7), streams: flowcontrol.NewPlaces(places-eighth(places, 64), 3),
		began: time.Now(), open: map[*conn]struct{}{},
	}
}

// eighth returns an eighth of n, from 1 to most.
func eighth(n, most int) int { return min(max(n/8, 1), most) }

// conn is a connection of a Room. Its remote address leads back to it, through whatever wraps it.
type conn struct {
	net.Conn
	room *Room
	// safeUntil is a time.Duration since the room began.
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
	c.room.mu.Lock()
	delete(c.room.open, c)
	c.room.mu.Unlock()
	return c.Conn.Close()
}

// keep keeps the connection safe for d from now.
func (c *conn) keep(d time.Duration) { c.safeUntil.Store(int64(time.Since(c.room.began) + d)) }

// Accept implements net.Listener. If the room is full, Accept waits until it can close a connection.
func (r *Room) Accept() (net.Conn, error) {
	raw, err := r.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: raw, room: r}
	defer r.isCrowded.Store(false)
	for !r.add(c) {
		if r.isClosed.Load() {
			_ = raw.Close()
			return nil, net.ErrClosed
		}
		r.isCrowded.Store(true)
		time.Sleep(lookEvery)
	}
	return c, nil
}

// Close implements net.Listener.
func (r *Room) Close() error {
	r.isClosed.Store(true)
	return r.Listener.Close()
}

// add reports whether c got room. If necessary, add closes the connection that has been unsafe longest.
func (r *Room) add(c *conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.open) >= r.most {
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
		_ = idlest.Conn.Close() // does not wait; the server learns of it when it reads or writes
	}
	c.keep(grace)
	r.open[c] = struct{}{}
	return true
}

type connKey struct{}

// WithConn is a ConnContext of http.Server, by which requests find their connection.
func WithConn(ctx context.Context, c net.Conn) context.Context {
	if a, ok := c.RemoteAddr().(addr); ok {
		return context.WithValue(ctx, connKey{}, a.conn)
	}
	return ctx
}

// Begin must come first for every request. While others wait for room, it has the answer close the
// connection: the caller then connects again, and does not meet a connection that was cut.
func Begin(w http.ResponseWriter, r *http.Request) {
	if c, ok := r.Context().Value(connKey{}).(*conn); ok {
		if c.keep(grace); c.room.isCrowded.Load() {
			w.Header().Set("Connection", "close")
		}
	}
}

// Probe keeps the connection of a probe or scrape safe until leave is called, but for two seconds at most.
func Probe(r *http.Request) (leave func()) {
	c, ok := r.Context().Value(connKey{}).(*conn)
	if !ok {
		return func() {}
	}
	c.keep(probeTime)
	return func() { c.keep(grace) }
}
