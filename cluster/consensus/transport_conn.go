// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// streams wraps the caller's stream layer, and drops a connection that makes no progress for the
// stall timeout. Raft sets no deadline when it receives. When it sends a snapshot, it sets one
// deadline in proportion to the size, which can be hours. Other RPCs get a deadline that grows with
// their size; see linkRate. Close closes every connection, which raft's transport leaves to the
// peer.
type streams struct {
	raft.StreamLayer
	addr  streamAddr
	stall time.Duration
	links linkRates

	mu     sync.Mutex
	conns  map[*stallConn]struct{}
	closed bool
}

// streamAddr is the replica's ServerID. Raft uses the listener's address as the replica's
// ServerAddress.
type streamAddr string

// Network implements net.Addr.
func (streamAddr) Network() string { return "raft" }

// String implements net.Addr.
func (a streamAddr) String() string { return string(a) }

func newStreams(under raft.StreamLayer, id string, stall time.Duration) *streams {
	return &streams{StreamLayer: under, addr: streamAddr(id), stall: stall, conns: map[*stallConn]struct{}{}}
}

// Addr implements net.Listener.
func (s *streams) Addr() net.Addr { return s.addr }

// Accept implements net.Listener.
func (s *streams) Accept() (net.Conn, error) {
	c, err := s.StreamLayer.Accept()
	if err != nil {
		return nil, err
	}
	return s.add(&stallConn{Conn: c, streams: s})
}

// Dial implements raft.StreamLayer.
func (s *streams) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	c, err := s.StreamLayer.Dial(address, timeout)
	if err != nil {
		return nil, err
	}
	return s.add(&stallConn{Conn: c, streams: s, link: s.links.get(string(address))})
}

func (s *streams) add(c *stallConn) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errors.Join(net.ErrClosed, c.Conn.Close())
	}
	s.conns[c] = struct{}{}
	return c, nil
}

// Close implements net.Listener.
func (s *streams) Close() error {
	err := s.StreamLayer.Close()
	s.mu.Lock()
	conns := s.conns
	s.conns, s.closed = nil, true
	s.mu.Unlock()
	for c := range conns {
		_ = c.Conn.Close()
	}
	return err
}

// stallConn is a connection that times out when it makes no progress.
type stallConn struct {
	net.Conn
	streams *streams
	// link is set for a dialed connection, and nil for an accepted one.
	link *linkRate
	// deadline is raft's deadline for the current RPC, extended by the transfer time of the bytes
	// written. Only one goroutine at a time writes to a dialed connection.
	deadline time.Time
}

// SetDeadline implements net.Conn.
func (c *stallConn) SetDeadline(t time.Time) error {
	c.deadline = t
	return c.Conn.SetDeadline(t)
}

// SetWriteDeadline implements net.Conn. Only raft's pipeline calls it, before each request of a feed. The
// feed has its own timeout, which depends on the request's size. So the connection ignores the deadline,
// and clears that of its last RPC.
func (c *stallConn) SetWriteDeadline(time.Time) error {
	if c.deadline.IsZero() {
		return nil
	}
	return c.SetDeadline(time.Time{})
}

// SetReadDeadline implements net.Conn. Like SetWriteDeadline, it ignores the deadline of raft's pipeline.
func (c *stallConn) SetReadDeadline(time.Time) error { return nil }

// Read implements net.Conn. It reports a stalled peer to raft as a closed connection.
func (c *stallConn) Read(b []byte) (int, error) {
	if c.link != nil {
		return c.Conn.Read(b)
	}
	if err := c.Conn.SetReadDeadline(time.Now().Add(c.streams.stall)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(b)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = io.EOF
	}
	return n, err
}

// Write implements net.Conn.
func (c *stallConn) Write(b []byte) (int, error) {
	if c.link == nil || c.deadline.IsZero() {
		return c.Conn.Write(b)
	}
	c.deadline = c.deadline.Add(c.link.transferTime(len(b)))
	stall := time.Now().Add(c.streams.stall)
	if stall.After(c.deadline) {
		stall = c.deadline
	}
	if err := errors.Join(c.Conn.SetReadDeadline(c.deadline), c.Conn.SetWriteDeadline(stall)); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// Close implements net.Conn.
func (c *stallConn) Close() error {
	c.streams.mu.Lock()
	delete(c.streams.conns, c)
	c.streams.mu.Unlock()
	return c.Conn.Close()
}
