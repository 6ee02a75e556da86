// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"crypto/tls"
	"net"
	"sync"
	"time"
)

// authConn is an authenticated connection. Raft and gRPC use it as a net.Conn, and it stays in the
// port's registry until it is closed.
type secured struct {
	*tls.Conn
	below   *gathered
	remote  Identity
	release func()
}

// Write implements net.Conn.
func (s *secured) Write(b []byte) (int, error) { return s.below.together(s.Conn, b) }

// Close closes the connection and takes it out of the registry.
func (s *secured) Close() error {
	s.release()
	return s.Conn.Close()
}

// register adds an authenticated connection over raw to the registry. It closes raw and returns nil
// if the port is closed or full, or no longer accepts secret. secret is nil for a connection made
// by [Port.TrySecret].
func (p *Port) keep(raw *gathered, c *tls.Conn, remote Identity, k kind, secret []byte) *secured {
	e := &entry{nodeID: remote.NodeID, kind: k, secret: secret}
	e.abort = func() {
		p.open.remove(e)
		_ = raw.Close() // not tls.Conn.Close, which may wait for the other side
	}
	if !p.open.add(e, maxConnections) {
		_ = raw.Close()
		return nil
	}
	if secret != nil && !p.secrets.knows(secret) { // checked after adding, so that it cannot race with DropOutdated
		e.abort()
		return nil
	}
	if k != kindLine { // a liveness connection carries no data
		raw.memory = make([]byte, readAhead)
	}
	release := sync.OnceFunc(func() { p.open.remove(e) })
	return &secured{Conn: c, below: raw, remote: remote, release: release}
}

var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 10 * time.Second, Interval: 5 * time.Second, Count: 3}

func setKeepAlive(c net.Conn) {
	if t, ok := c.(*net.TCPConn); ok {
		_ = t.SetKeepAliveConfig(keepAlive) // on failure, higher layers still detect a dead peer
		_ = t.SetNoDelay(true)
	}
}
