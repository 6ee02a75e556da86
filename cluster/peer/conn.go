// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"crypto/tls"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// authConn is an authenticated connection. Raft and gRPC use it as a net.Conn, and it stays in the
// port's registry until it is closed.
type authConn struct {
	*tls.Conn
	below   *bufferedConn
	remote  Identity
	kind    kind
	release func()
}

// Write implements net.Conn.
func (s *authConn) Write(b []byte) (int, error) { return s.below.writeBatch(s.Conn, b) }

// Close closes the connection and takes it out of the registry.
func (s *authConn) Close() error {
	s.release()
	if s.kind == kindRaft && s.below.isDialed {
		// TLS's closing message would wait behind the entries that a slow member has not read.
		return s.below.Close()
	}
	return s.Conn.Close()
}

// register adds an authenticated connection over raw to the registry. It closes raw and returns nil
// if the port is closed or full, or no longer accepts secret. secret is nil for a connection made
// by [Port.TrySecret].
func (p *Port) register(raw *bufferedConn, c *tls.Conn, remote Identity, k kind, secret []byte) *authConn {
	e := &entry{nodeID: remote.NodeID, kind: k, secret: secret, conn: raw}
	e.abort = func() {
		p.open.remove(e)
		_ = raw.Close() // not tls.Conn.Close, which may wait for the other side
	}
	if !p.open.add(e, maxConnections) {
		_ = raw.Close()
		return nil
	}
	if secret != nil && !p.secrets.knows(secret) { // check the secret only after registering the connection, so that the check cannot race with DropOutdated
		e.abort()
		return nil
	}
	if k != kindLiveness { // a liveness connection carries no data
		raw.readBuf = make([]byte, readAhead)
	}
	release := sync.OnceFunc(func() { p.open.remove(e) })
	return &authConn{Conn: c, below: raw, remote: remote, kind: k, release: release}
}

var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 3}

func setKeepAlive(c net.Conn) {
	if t, ok := c.(*net.TCPConn); ok {
		_ = t.SetKeepAliveConfig(keepAlive) // on failure, higher layers still detect a dead peer
		_ = t.SetNoDelay(true)
	}
}

const (
	// readAhead is the size of the read buffer. Without it, TLS reads the header and the body of
	// each record separately, which costs two system calls for at most 16 KiB.
	readAhead = 64 << 10
	// maxBuffered is the amount of buffered output that triggers a flush.
	maxBuffered = 256 << 10
)

// bufferedConn is the connection underneath TLS. It combines the TLS records of a message into one
// write, and buffers reads.
type bufferedConn struct {
	net.Conn

	isDialed bool
	opened   time.Time
	// received is the connection's age when bytes last arrived.
	received atomic.Int64

	// unread is the unconsumed part of readBuf, which is nil until the remote side is
	// authenticated. Only the reader uses them.
	unread, readBuf []byte

	mu sync.Mutex // guards the fields below, and orders writes
	// pending holds the unflushed records of the current message.
	pending  []byte
	batching bool
	// failed is the first write error. TLS cannot continue after it, because an unknown part of its
	// records was sent.
	failed error
}

// Read implements net.Conn.
func (g *bufferedConn) Read(b []byte) (int, error) {
	if len(g.unread) == 0 {
		if len(b) >= len(g.readBuf) {
			return g.receive(b)
		}
		n, err := g.receive(g.readBuf)
		if n == 0 {
			return 0, err
		}
		g.unread = g.readBuf[:n] // ignore the error for now; the next read returns it again
	}
	n := copy(b, g.unread)
	g.unread = g.unread[n:]
	return n, nil
}

func (g *bufferedConn) receive(b []byte) (int, error) {
	n, err := g.Conn.Read(b)
	if n > 0 {
		g.received.Store(int64(time.Since(g.opened)))
	}
	return n, err
}

// lastReceived returns the time at which bytes last arrived.
func (g *bufferedConn) lastReceived() time.Time {
	return g.opened.Add(time.Duration(g.received.Load()))
}

// Write implements net.Conn.
func (g *bufferedConn) Write(b []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pending = append(g.pending, b...)
	if !g.batching || len(g.pending) >= maxBuffered {
		if err := g.flushLocked(); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

// writeBatch writes b to w, which writes to g, and flushes the resulting records together.
func (g *bufferedConn) writeBatch(w io.Writer, b []byte) (int, error) {
	g.mu.Lock()
	g.batching = true
	g.mu.Unlock()
	n, err := w.Write(b)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.batching = false
	if flushErr := g.flushLocked(); err == nil && flushErr != nil {
		return 0, flushErr
	}
	return n, err
}

func (g *bufferedConn) flushLocked() error {
	if len(g.pending) > 0 && g.failed == nil {
		_, g.failed = g.Conn.Write(g.pending)
	}
	g.pending = g.pending[:0]
	return g.failed
}
