// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
)

// maxLivenessConns is the maximum number of inbound liveness connections.
const maxLivenessConns = 64

// LivenessConn is a liveness connection to a node. It carries no data, and its closing signals that
// something happened to the remote process.
type LivenessConn struct {
	conn *authConn
	done chan struct{}
	once sync.Once
}

// DialLiveness opens a liveness connection to a node, within ctx and the port's handshake timeout. The
// caller must close it; [Port.Drop] and [Port.Close] also do. It returns the same errors as
// [RaftStreams.Dial]. Use [Refused] to detect a dead process.
func (p *Port) DialLiveness(ctx context.Context, nodeID string) (*LivenessConn, error) {
	c, err := p.dialNode(ctx, nodeID, kindLiveness)
	if err != nil {
		return nil, err
	}
	l := &LivenessConn{conn: c, done: make(chan struct{})}
	if !p.open.begin() {
		c.abandon()
		return nil, ErrClosed
	}
	go func() {
		defer p.open.done()
		defer close(l.done)
		c.watch()
	}()
	return l, nil
}

// Done returns a channel that is closed when either side closes the connection.
func (l *LivenessConn) Done() <-chan struct{} { return l.done }

// BootID returns the boot ID of the remote process.
func (l *LivenessConn) BootID() uint64 { return l.conn.remote.BootID }

// Close closes the connection. It may be called more than once.
func (l *LivenessConn) Close() {
	l.once.Do(l.conn.abandon)
	<-l.done
}

// Refused reports whether a dial error means "connection refused": the host is up, but no process
// is listening.
func Refused(err error) bool { return errors.Is(err, errRefused) }

// watch blocks until a liveness connection closes. A peer that sends data on it is disconnected.
func (s *authConn) watch() {
	var b [1]byte
	_, _ = io.ReadFull(s, b[:])
	s.abandon()
}

// abandon closes the connection without a TLS close alert, which tls.Conn.Close may block on.
func (s *authConn) abandon() {
	s.release()
	_ = s.NetConn().Close()
}

// holdLivenessConn keeps an inbound liveness connection open until either side closes it. It
// returns false if the port is closed.
func (p *Port) holdLivenessConn(c *authConn) bool {
	if !p.open.begin() {
		return false
	}
	p.mu.Lock()
	if len(p.held) >= maxLivenessConns {
		p.held[0].abandon()
		p.held = slices.Delete(p.held, 0, 1)
	}
	p.held = append(p.held, c)
	p.mu.Unlock()
	go func() {
		defer p.open.done()
		c.watch()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.held = slices.DeleteFunc(p.held, func(h *authConn) bool { return h == c })
	}()
	return true
}
