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
	// maxClients limits the client connections, even if the limit on open files would allow more.
	maxClients = 4096
	// spareSlots is the number of connections that are accepted beyond the limit, for operators'
	// calls.
	spareSlots = 32
	// minIdleToEvict is the time without a call after which a connection may be evicted. An evicted
	// client reconnects with its next call.
	minIdleToEvict = 10 * time.Second
)

var errTooManyClients error = &hawser.Error{
	Code: hawser.CodeUnavailable, Op: "call", Reason: hawser.ReasonConnectionLimit,
	Msg: "this node has as many clients as it may; try another node, and close clients that are not needed",
}

// ConnLimiter is the listener of the client port. It limits the connections so that the node keeps
// the file descriptors that it needs itself. At the limit, a new connection evicts the connection
// that has been idle the longest. If all connections are busy, a few extra connections (spare
// slots) are accepted, on which only operators' calls are allowed.
type ConnLimiter struct {
	net.Listener
	limit int

	mu   sync.Mutex // guards the fields below
	open map[*clientConn]struct{}
	// regular counts the open connections, except the extra connections that operators may open
	// beyond the limit.
	regular int
	// evicted counts the connections that were closed to admit new ones, and refused counts
	// the refused calls.
	evicted, refused uint64
}

// LimitConns wraps l with a connection limit that is derived from the limit on open files.
// httpConns is [Config].HTTPConnections.
func LimitConns(l net.Listener, httpConns int, log *slog.Logger) *ConnLimiter {
	files := fdlimit.Limit()
	limit := min(fdlimit.Clients(files-max(httpConns-fdlimit.HTTP(files), 0))-spareSlots, maxClients)
	if limit < maxClients {
		log.Warn("the open file limit is low; raise it to allow more clients (LimitNOFILE, ulimit -n)", "files", files, "most_clients", limit)
	}
	return &ConnLimiter{Listener: l, limit: limit, open: map[*clientConn]struct{}{}}
}

// clientConn is a client's connection. Its remote address points back to it, so that a call can
// find its connection.
type clientConn struct {
	net.Conn
	limiter *ConnLimiter
	// host is the address of the client, without its port.
	host string
	// calls counts the calls in flight. idleSince is when the last call ended or, before the first
	// call, when the connection was accepted, in Unix nanoseconds.
	calls, idleSince atomic.Int64
	// spare is true if the connection is one of the few that are accepted beyond the limit, for
	// operators' calls. It is written under limiter.mu.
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

// add admits c within the connection limit or, failing that, as one of the extra connections for
// operators. It reports whether it admitted c.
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

// freeSlotLocked reports whether the connection limit leaves room for another client. If necessary,
// it evicts the connection that has been idle the longest.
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

// freeSpareSlotLocked is like freeSlotLocked for the few extra connections that operators may open
// beyond the limit. Such a connection serves single calls, so it is evicted as soon as it is idle.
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

// evictLocked closes c. gRPC notices that when its next read fails.
func (l *ConnLimiter) evictLocked(c *clientConn) {
	l.removeLocked(c)
	_ = c.Conn.Close() // does not block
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
	// Open counts the open connections, including the few that are accepted beyond the limit for
	// operators' calls. Max is the connection limit.
	Open, Max int
	// Full is true if the connection limit is reached.
	Full bool
	// Evicted counts the idle connections that were closed to admit new ones. Refused
	// counts the calls that were refused because the connection limit was reached.
	Evicted, Refused uint64
}

// Stats returns the current counts.
func (l *ConnLimiter) Stats() ConnStats {
	l.mu.Lock()
	defer l.mu.Unlock()
	return ConnStats{Open: len(l.open), Max: l.limit, Full: l.regular >= l.limit, Evicted: l.evicted, Refused: l.refused}
}

// connOf returns the connection of the call in ctx, or nil if the call did not come through a
// ConnLimiter.
func connOf(ctx context.Context) *clientConn {
	if from, ok := peer.FromContext(ctx); ok {
		if addr, ok := from.Addr.(clientAddr); ok {
			return addr.conn
		}
	}
	return nil
}

// begin counts a call on c until end is called. If c was accepted beyond the connection limit and
// that limit is still reached, begin allows only operators' calls. A refused call is not counted.
// Both begin and end do nothing if c is nil.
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

// end records the end of a call.
func (c *clientConn) end() {
	if c != nil {
		c.idleSince.Store(time.Now().UnixNano())
		c.calls.Add(-1)
	}
}

// promote turns c from an extra connection for operators into a regular connection, if the
// connection limit allows that. It reports whether it did.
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

// isOperatorMethod reports whether method belongs to the Cluster service or the gRPC health
// service.
func isOperatorMethod(method string) bool {
	service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	return service == hawserv1.Cluster_ServiceDesc.ServiceName || service == grpc_health_v1.Health_ServiceDesc.ServiceName
}
