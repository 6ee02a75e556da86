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

// Link is the network between a program under test and others: the cluster, if its client
// has [Link.DialOption], and services, if they are dialed by [Link.DialContext]. The zero
// value works. Its methods may be called from any goroutine.
//
// To the cluster a program that is cut off looks like one whose process is frozen: another
// instance gets its agents a time to live later. The program itself runs on, and is to
// notice that it has lost them.
type Link struct {
	mu     sync.Mutex
	mended chan struct{} // closed by Mend; nil while the link works
	// held are connections that have sent something, or were closed, while the link is cut.
	held map[*linkConn]struct{}
}

// Cut lets nothing pass, and tells nobody: what is sent waits, and so do new connections.
func (l *Link) Cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mended == nil {
		l.mended = make(chan struct{})
	}
}

// Mend ends what Cut has begun. What has waited arrives, on connections that nobody has
// given up meanwhile.
func (l *Link) Mend() {
	l.mu.Lock()
	held := l.held
	if l.held = nil; l.mended != nil {
		close(l.mended)
		l.mended = nil
	}
	l.mu.Unlock()
	for c := range held {
		_ = c.settle() // who uses the connection learns of its end there
	}
}

// state returns what is closed when the link works again; nil if it does.
func (l *Link) state() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mended
}

// hold has Mend settle a connection, and reports false if the link works.
func (l *Link) hold(c *linkConn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mended == nil {
		return false
	}
	if l.held == nil {
		l.held = map[*linkConn]struct{}{}
	}
	l.held[c] = struct{}{}
	return true
}

// path is the way of a connection: it works while all its links do.
type path []*Link

// state returns what is closed when the first link that is cut works again, nil if all do.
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

// DialContext makes a connection over the link, as net.Dialer does; http.Transport has a
// field for it.
func (l *Link) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return path{l}.dial(ctx, new(net.Dialer), network, address)
}

// DialOption is for client.Config.DialOptions, and for other gRPC clients.
func (l *Link) DialOption() grpc.DialOption {
	return grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		return l.DialContext(ctx, "tcp", address)
	})
}

// linkConn is a connection over links.
type linkConn struct {
	net.Conn

	path   path
	once   sync.Once
	closed chan struct{}
	// readBy and writeBy are the deadlines, 0 for none.
	readBy, writeBy atomic.Int64

	reading sync.Mutex // guards what has come while a link was cut
	come    []byte
	comeErr error
	writing sync.Mutex // guards what was sent then
	sent    []byte
}

const (
	// linkLook is how often a connection over a link that is cut looks at its deadlines.
	linkLook = 5 * time.Millisecond
	// maxSent is how much is sent over a link that is cut before the sender has to wait, as for
	// a system whose buffer is full.
	maxSent = 256 << 10
	// settleTime bounds the sending of that when the link works again.
	settleTime = time.Second
)

// await waits until the links work.
func (c *linkConn) await(deadline *atomic.Int64) error {
	for cut := c.path.state(); cut != nil; cut = c.path.state() {
		select {
		case <-cut:
		case <-c.closed:
			return net.ErrClosed
		case <-time.After(linkLook):
			if by := deadline.Load(); by != 0 && time.Now().UnixNano() >= by {
				return os.ErrDeadlineExceeded
			}
		}
	}
	return nil
}

// Read implements net.Conn.
func (c *linkConn) Read(b []byte) (int, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	if len(c.come) == 0 && c.comeErr == nil {
		n, err := c.Conn.Read(b)
		if c.path.state() == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		c.come, c.comeErr = append(c.come, b[:n]...), err
	}
	if err := c.await(&c.readBy); err != nil {
		return 0, err
	}
	n := copy(b, c.come)
	if c.come = c.come[n:]; len(c.come) > 0 {
		return n, nil
	}
	err := c.comeErr
	c.comeErr = nil
	return n, err
}

// Write implements net.Conn.
func (c *linkConn) Write(b []byte) (int, error) {
	for {
		if c.isClosed() {
			return 0, net.ErrClosed
		}
		taken, err := c.take(b)
		if err != nil {
			return 0, err
		}
		if taken {
			return len(b), nil
		}
		if c.path.state() == nil {
			return c.Conn.Write(b)
		}
		if err := c.await(&c.writeBy); err != nil {
			return 0, err
		}
	}
}

// take takes what is sent over a link that is cut, and reports whether it has.
func (c *linkConn) take(b []byte) (taken bool, err error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	if len(c.sent)+len(b) <= maxSent && c.hold() {
		c.sent = append(c.sent, b...)
		return true, nil
	}
	if c.path.state() == nil {
		err = c.sendLocked()
	}
	return false, err
}

// hold leaves the connection to a link that is cut, which settles it, and reports whether one is.
func (c *linkConn) hold() bool {
	return slices.ContainsFunc(c.path, func(l *Link) bool { return l.hold(c) })
}

// sendLocked sends what was sent while a link was cut.
func (c *linkConn) sendLocked() error {
	if len(c.sent) == 0 {
		return nil
	}
	_ = c.Conn.SetWriteDeadline(time.Now().Add(settleTime)) // else it says so itself
	_, err := c.Conn.Write(c.sent)
	c.sent = nil
	by := time.Time{}
	if n := c.writeBy.Load(); n != 0 {
		by = time.Unix(0, n)
	}
	return errors.Join(err, c.Conn.SetWriteDeadline(by))
}

// settle does what has waited for the links.
func (c *linkConn) settle() error {
	if c.hold() {
		return nil
	}
	c.writing.Lock()
	err := c.sendLocked()
	c.writing.Unlock()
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
	c.readBy.Store(unixNano(t))
	return c.Conn.SetReadDeadline(t)
}

// SetWriteDeadline implements net.Conn.
func (c *linkConn) SetWriteDeadline(t time.Time) error {
	c.writeBy.Store(unixNano(t))
	return c.Conn.SetWriteDeadline(t)
}

func unixNano(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

// Close implements net.Conn. The other side learns of it when the links work.
func (c *linkConn) Close() error {
	err := net.ErrClosed
	c.once.Do(func() {
		close(c.closed)
		if c.hold() {
			err = c.Conn.SetDeadline(time.Unix(1, 0)) // who reads or writes gives up
			return
		}
		err = c.Conn.Close()
	})
	return err
}
