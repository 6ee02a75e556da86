// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package listener

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/proc/fdlimit"
)

const (
	// maxClients bounds the connections of clients where the limit of open files
	// leaves room for more.
	maxClients = 4096
	// spareSlots get in beyond the most, for calls of operators.
	spareSlots = 32
	// minIdleToEvict is how long a connection has been without a call before it is
	// closed to make room. A program that calls again connects again.
	minIdleToEvict = 10 * time.Second
)

var errTooManyClients error = &hawser.Error{
	Code: hawser.CodeUnavailable, Op: "call",
	Msg: "this node has as many clients as it may; try another node, and close clients that are not needed",
}

// clients is the listener of the client port. It bounds the connections to
// what leaves the node the files that it needs itself. When there are most,
// the one that was without a call for the longest time is closed for a new one.
// If all are in use, the new one gets a spare place, in which it can make the
// calls of operators and is refused others.
type ConnLimiter struct {
	net.Listener
	limit int

	mu   sync.Mutex // guards all below
	open map[*clientConn]struct{}
	// regular counts the open ones that have no spare place.
	regular int
	// evicted counts the connections that were closed to make room, refused the
	// calls that were refused.
	evicted, refused uint64
}

// limitClients returns l with as many places as the limit of open files allows.
func LimitConns(l net.Listener, log *slog.Logger) *ConnLimiter {
	files := fdlimit.Limit()
	limit := min(fdlimit.Clients(files)-spareSlots, maxClients)
	if limit < maxClients {
		log.Warn("this process may open few files; raise the limit for more clients (LimitNOFILE, ulimit -n)", "files", files, "most_clients", limit)
	}
	return &ConnLimiter{Listener: l, limit: limit, open: map[*clientConn]struct{}{}}
}

// clientConn is the connection of a client. Its remote address leads a call
// back to it.
type clientConn struct {
	net.Conn
	limiter *ConnLimiter
	// host is the address of the client, without its port.
	host string
	// calls counts those under way, idle is when the last one ended or, before
	// the first, when the connection was accepted; unix nanoseconds.
	calls, idleSince atomic.Int64
	// spare says that the connection has a spare place. It is written under
	// clients.mu.
	spare atomic.Bool
}

type clientAddr struct {
	net.Addr
	conn *clientConn
}

// Host returns the address without its port.
func (a clientAddr) Host() string { return a.conn.host }

// RemoteAddr implements net.Conn.
func (c *clientConn) RemoteAddr() net.Addr { return clientAddr{c.Conn.RemoteAddr(), c} }

// Close implements net.Conn.
func (c *clientConn) Close() error {
	c.limiter.mu.Lock()
	c.limiter.removeLocked(c)
	c.limiter.mu.Unlock()
	return c.Conn.Close()
}

// Accept implements net.Listener.
func (l *ConnLimiter) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &clientConn{Conn: raw, limiter: l}
		c.host, _, _ = net.SplitHostPort(raw.RemoteAddr().String())
		c.idleSince.Store(time.Now().UnixNano())
		if l.add(c) {
			return c, nil
		}
		_ = raw.Close()
	}
}

// add gives c a place, a spare one if there is no other, and reports whether
// there was one.
func (l *ConnLimiter) add(c *clientConn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.freeSlotLocked() {
		if !l.freeSpareSlotLocked() {
			return false
		}
		c.spare.Store(true)
	}
	l.open[c] = struct{}{}
	if !c.spare.Load() {
		l.regular++
	}
	return true
}

// freeSlotLocked reports whether a place is free. If need be it closes the
// connection that was idle for the longest time.
func (l *ConnLimiter) freeSlotLocked() bool {
	if l.regular < l.limit {
		return true
	}
	idlest := l.idlestLocked(false)
	if idlest == nil || time.Since(time.Unix(0, idlest.idleSince.Load())) < minIdleToEvict {
		return false
	}
	l.evictLocked(idlest)
	l.evicted++
	return true
}

// freeSpareSlotLocked is makeRoomLocked for the spare places. They are for single
// calls, so it does not matter how long one was idle.
func (l *ConnLimiter) freeSpareSlotLocked() bool {
	if len(l.open)-l.regular < spareSlots {
		return true
	}
	idlest := l.idlestLocked(true)
	if idlest != nil {
		l.evictLocked(idlest)
	}
	return idlest != nil
}

func (l *ConnLimiter) idlestLocked(spare bool) (idlest *clientConn) {
	for c := range l.open {
		if c.spare.Load() == spare && c.calls.Load() == 0 && (idlest == nil || c.idleSince.Load() < idlest.idleSince.Load()) {
			idlest = c
		}
	}
	return idlest
}

// evictLocked closes a connection. gRPC learns of that by its end.
func (l *ConnLimiter) evictLocked(c *clientConn) {
	l.removeLocked(c)
	_ = c.Conn.Close() // does not wait
}

func (l *ConnLimiter) removeLocked(c *clientConn) {
	if _, open := l.open[c]; !open {
		return
	}
	delete(l.open, c)
	if !c.spare.Load() {
		l.regular--
	}
}

// ConnStats describes the connections of a [ConnLimiter].
type ConnStats struct {
	// Open counts the open connections, including those in spare slots. Max is the number of regular slots.
	Open, Max int
	// Full is true if all regular slots are taken.
	Full bool
	// Evicted counts the idle connections that were closed to free a slot. Refused counts the calls
	// that were refused because no slot was free.
	Evicted, Refused uint64
}

// Stats returns the current counts.
func (l *ConnLimiter) Stats() ConnStats {
	l.mu.Lock()
	defer l.mu.Unlock()
	return ConnStats{Open: len(l.open), Max: l.limit, Full: l.regular >= l.limit, Evicted: l.evicted, Refused: l.refused}
}

// connOf returns the connection on which a call came, nil if it came elsewhere.
func connOf(ctx context.Context) *clientConn {
	if from, ok := peer.FromContext(ctx); ok {
		if addr, ok := from.Addr.(clientAddr); ok {
			return addr.conn
		}
	}
	return nil
}

// begin counts a call until end. It refuses the call, which then does not count,
// if c has only a spare place and the call is none of an operator. On nil it does
// nothing, as end.
func (c *clientConn) begin(method string) error {
	if c == nil {
		return nil
	}
	c.calls.Add(1)
	if c.spare.Load() && !isOperatorMethod(method) && !c.limiter.promote(c) {
		c.end()
		return errTooManyClients
	}
	return nil
}

// end takes note of the end of a call.
func (c *clientConn) end() {
	if c != nil {
		c.idleSince.Store(time.Now().UnixNano())
		c.calls.Add(-1)
	}
}

// promote gives c, which has a spare place, another one if it can.
func (l *ConnLimiter) promote(c *clientConn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, open := l.open[c]; !open || !l.freeSlotLocked() {
		l.refused++
		return false
	}
	c.spare.Store(false)
	l.regular++
	return true
}

// isOperatorMethod reports whether a method shows or changes the cluster, or checks
// that the node works.
func isOperatorMethod(method string) bool {
	service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	return service == hawserv1.Cluster_ServiceDesc.ServiceName || service == grpc_health_v1.Health_ServiceDesc.ServiceName
}
