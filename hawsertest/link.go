// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawsertest

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
)

// Link simulates the network between a program under test and its peers. Use [Link.DialOption] for
// the connection to the cluster, and [Link.DialContext] for other services. The zero value is a
// working link. Its methods may be called from any goroutine.
//
// To the cluster, a program behind a cut link looks like a frozen process: another instance gets
// its agents after the lease's TTL. The program itself keeps running, and should notice that it has
// lost them.
type Link struct {
	mu       sync.Mutex
	restored chan struct{} // closed by Mend; nil while the link works
	// held is the set of connections with a write or a close that is deferred until the link is
	// restored.
	held map[*linkConn]struct{}
}

// Cut silently blocks all traffic. Sent data is held back, and new connections wait.
func (l *Link) Cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.restored == nil {
		l.restored = make(chan struct{})
	}
}

// Mend undoes Cut. Data that was held back is delivered on the connections that are still open.
func (l *Link) Mend() {
	l.mu.Lock()
	held := l.held
	if l.held = nil; l.restored != nil {
		close(l.restored)
		l.restored = nil
	}
	l.mu.Unlock()
	for c := range held {
		_ = c.flush() // the connection's user sees the error on its next call
	}
}

// state returns a channel that is closed when the link is restored, or nil if the link is not cut.
func (l *Link) state() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.restored
}

// hold registers c so that Mend flushes it. It returns false if the link is not cut.
func (l *Link) hold(c *linkConn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.restored == nil {
		return false
	}
	if l.held == nil {
		l.held = map[*linkConn]struct{}{}
	}
	l.held[c] = struct{}{}
	return true
}

// path is the sequence of links that a connection crosses. It works only if none of them is cut.
type path []*Link

// state returns a channel that is closed when the first cut link is restored, or nil if no link is
// cut.
func (p path) state() <-chan struct{} {
	for _, l := range p {
		if mended := l.state(); mended != nil {
			return mended
		}
	}
	return nil
}

func (p path) dial(ctx context.Context, d dialer, network, address string) (net.Conn, error) {
	for cut := p.state(); cut != nil; cut = p.state() {
		select {
		case <-cut:
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
		}
	}
	c, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return p.conn(c), nil
}

func (p path) conn(c net.Conn) net.Conn {
	return &linkConn{Conn: c, path: p, closed: make(chan struct{})}
}

// DialContext opens a connection over the link, like net.Dialer.DialContext. It can be assigned to
// http.Transport.DialContext.
func (l *Link) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return path{l}.dial(ctx, new(net.Dialer), network, address)
}

// DialOption returns an option that routes a gRPC client over the link. Add it to
// client.Config.DialOptions, or pass it to any other gRPC client.
func (l *Link) DialOption() grpc.DialOption {
	return grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		return l.DialContext(ctx, "tcp", address)
	})
}

// linkConn is a connection that crosses one or more links.
type linkConn struct {
	net.Conn

	path   path
	once   sync.Once
	closed chan struct{}
	// readDeadline and writeDeadline are the deadlines in Unix nanoseconds, or 0 if unset.
	readDeadline, writeDeadline atomic.Int64

	readMu      sync.Mutex // guards the data received while a link was cut
	received    []byte
	receivedErr error
	writeMu     sync.Mutex // guards the data written while a link was cut
	buffered    []byte
}

const (
	// deadlinePollInterval is the interval at which a blocked connection checks its deadlines.
	deadlinePollInterval = 5 * time.Millisecond
	// maxBuffered is the number of bytes that a connection buffers while a link is cut. Further writes
	// block, as with a full socket buffer.
	maxBuffered = 256 << 10
	// flushTimeout is the timeout for flushing the buffer after the link is restored.
	flushTimeout = time.Second
)

// await blocks until no link is cut, the connection is closed, or the deadline passes.
func (c *linkConn) await(deadline *atomic.Int64) error {
	for cut := c.path.state(); cut != nil; cut = c.path.state() {
		select {
		case <-cut:
		case <-c.closed:
			return net.ErrClosed
		case <-time.After(deadlinePollInterval):
			if by := deadline.Load(); by != 0 && time.Now().UnixNano() >= by {
				return os.ErrDeadlineExceeded
			}
		}
	}
	return nil
}

// Read implements net.Conn.
func (c *linkConn) Read(b []byte) (int, error) {
	c.readMu.Lock()
	defer c.readMu.Unlock()
	if len(c.received) == 0 && c.receivedErr == nil {
		n, err := c.Conn.Read(b)
		if c.path.state() == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		c.received, c.receivedErr = append(c.received, b[:n]...), err
	}
	if err := c.await(&c.readDeadline); err != nil {
		return 0, err
	}
	n := copy(b, c.received)
	if c.received = c.received[n:]; len(c.received) > 0 {
		return n, nil
	}
	err := c.receivedErr
	c.receivedErr = nil
	return n, err
}

// Write implements net.Conn.
func (c *linkConn) Write(b []byte) (int, error) {
	for {
		if c.isClosed() {
			return 0, net.ErrClosed
		}
		taken, err := c.buffer(b)
		if err != nil {
			return 0, err
		}
		if taken {
			return len(b), nil
		}
		if c.path.state() == nil {
			return c.Conn.Write(b)
		}
		if err := c.await(&c.writeDeadline); err != nil {
			return 0, err
		}
	}
}

// buffer stores b for later delivery if a link is cut and b fits, and reports whether it did. If no
// link is cut, it sends the data stored so far.
func (c *linkConn) buffer(b []byte) (taken bool, err error) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if len(c.buffered)+len(b) <= maxBuffered && c.hold() {
		c.buffered = append(c.buffered, b...)
		return true, nil
	}
	if c.path.state() == nil {
		err = c.sendLocked()
	}
	return false, err
}

// hold registers c with a cut link, which flushes c when it is restored. It reports whether any
// link is cut.
func (c *linkConn) hold() bool {
	return slices.ContainsFunc(c.path, func(l *Link) bool { return l.hold(c) })
}

// sendLocked flushes the data that was written while a link was cut.
func (c *linkConn) sendLocked() error {
	if len(c.buffered) == 0 {
		return nil
	}
	_ = c.Conn.SetWriteDeadline(time.Now().Add(flushTimeout)) // Write reports a broken connection
	_, err := c.Conn.Write(c.buffered)
	c.buffered = nil
	by := time.Time{}
	if n := c.writeDeadline.Load(); n != 0 {
		by = time.Unix(0, n)
	}
	return errors.Join(err, c.Conn.SetWriteDeadline(by))
}

// flush performs the writes and the close that a cut link deferred.
func (c *linkConn) flush() error {
	if c.hold() {
		return nil
	}
	c.writeMu.Lock()
	err := c.sendLocked()
	c.writeMu.Unlock()
	if c.isClosed() {
		return c.Conn.Close()
	}
	return err
}

func (c *linkConn) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

// SetDeadline implements net.Conn.
func (c *linkConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *linkConn) SetReadDeadline(t time.Time) error {
	c.readDeadline.Store(unixNano(t))
	return c.Conn.SetReadDeadline(t)
}

// SetWriteDeadline implements net.Conn.
func (c *linkConn) SetWriteDeadline(t time.Time) error {
	c.writeDeadline.Store(unixNano(t))
	return c.Conn.SetWriteDeadline(t)
}

func unixNano(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

// Close implements net.Conn. The peer sees the close only when no link is cut.
func (c *linkConn) Close() error {
	err := net.ErrClosed
	c.once.Do(func() {
		close(c.closed)
		if c.hold() {
			err = c.Conn.SetDeadline(time.Unix(1, 0)) // unblocks readers and writers
			return
		}
		err = c.Conn.Close()
	})
	return err
}
