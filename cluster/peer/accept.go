// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"container/list"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"
)

// accept accepts connections until the listener closes. Each handshake runs on its own goroutine,
// so that a silent client blocks no other.
func (p *Port) accept() {
	defer p.open.done()
	ctx, cancel := p.untilClosed()
	defer cancel()
	delay := time.Duration(0)
	for {
		raw, err := p.listener.Accept()
		if err != nil {
			// Usually the process is out of file descriptors. Wait for some to be closed.
			if delay = min(max(2*delay, 5*time.Millisecond), time.Second); !p.pause(ctx, err, delay) {
				return
			}
			continue
		}
		delay = 0
		leave, ok := p.handshakes.enter(ctx, raw)
		if !ok || !p.open.begin() {
			_ = raw.Close()
			return
		}
		go func() {
			defer p.open.done()
			defer leave()
			p.admit(ctx, raw)
		}()
	}
}

// untilClosed returns a context that is canceled when the port closes.
func (p *Port) untilClosed() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	e := &entry{abort: cancel}
	if !p.open.add(e, maxConnections) {
		cancel()
	}
	return ctx, func() {
		p.open.remove(e)
		cancel()
	}
}

// pause waits after a failed accept. It returns false when the port is closed.
func (p *Port) pause(ctx context.Context, err error, delay time.Duration) bool {
	select {
	case <-p.done:
		return false
	default:
	}
	p.logRejection(ctx, "listener", err.Error())
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-p.done:
		return false
	case <-timer.C:
		return true
	}
}

// admit runs one inbound handshake and delivers the connection. ctx is canceled when the port
// closes.
func (p *Port) admit(ctx context.Context, raw net.Conn) {
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
	setKeepAlive(raw)
	below := &bufferedConn{Conn: direct(raw), opened: time.Now()}
	c := tls.Server(below, p.server)
	t, theirs, ours, err := p.receive(ctx, c)
	if err != nil {
		_ = raw.Close()
		p.logFailedHandshake(ctx, raw.RemoteAddr(), err)
		return
	}
	remote := theirs.identity
	// Register the connection before authorizing it. If Drop runs later, it finds the connection.
	// If Drop ran earlier, the authorization already rejects the node.
	conn := p.register(below, c, remote, theirs.kind, t.secret)
	if conn == nil {
		return
	}
	v := p.verdictOn(theirs, ours)
	if v == verdictOK && !p.ready(theirs.kind) {
		v = verdictBusy
	}
	if err := p.answer(c, &t, v); err != nil || v != verdictOK || !stop() {
		_ = conn.Close()
		switch {
		case err != nil || v == verdictOK:
		case !ours.HasCluster(): // members dial a new node before it has received their answer
			p.logRefusal(ctx, slog.LevelInfo, raw.RemoteAddr().String(), v.reason(ours, remote))
		default:
			reason := v.reason(ours, remote)
			if t.acceptor[flagsByte]&succeedsBit != 0 {
				reason = fmt.Sprintf("node %s belongs to a cluster that this cluster has replaced: start that node with an empty data directory", remote)
			}
			p.logRejection(ctx, raw.RemoteAddr().String(), reason)
		}
		return
	}
	if !p.deliver(theirs.kind, conn) {
		_ = conn.Close()
	}
}

// target returns the queue for connections of kind k, or nil if there is none.
func (p *Port) target(k kind) *connQueue {
	if k == kindRaft {
		return p.raftQueue()
	}
	return p.rpc
}

// ready reports whether a connection of kind k would be accepted now.
func (p *Port) ready(k kind) bool { return k == kindLiveness || p.target(k).ready() }

func (p *Port) deliver(k kind, c *authConn) bool {
	if k == kindLiveness {
		return p.holdLivenessConn(c)
	}
	return p.target(k).deliver(c)
}

// logFailedHandshake logs why a handshake from remote failed. It ignores clients that sent nothing,
// such as health checks and port scanners.
func (p *Port) logFailedHandshake(ctx context.Context, remote net.Addr, err error) {
	reason := err.Error()
	switch {
	case errors.Is(err, errSilent), errors.Is(ctx.Err(), context.Canceled):
		return
	case ctx.Err() != nil:
		reason = fmt.Sprintf("handshake timed out after %v", p.timeout)
	case errors.Is(err, net.ErrClosed):
		reason = "too many concurrent handshakes; dropped the oldest"
	}
	p.logRejection(ctx, remote.String(), reason)
}

// handshakeLimiter limits concurrent handshakes. At the limit, it aborts the oldest handshake. That
// handshake must be stalled, because a healthy handshake takes milliseconds.
type handshakeLimiter struct {
	// slots holds one value per handshake in progress. Its capacity is the limit.
	slots chan struct{}

	mu      sync.Mutex
	pending list.List // the net.Conn of each handshake in progress, oldest first
}

func newHandshakeLimiter(limit int) *handshakeLimiter {
	return &handshakeLimiter{slots: make(chan struct{}, limit)}
}

// enter acquires a slot for c. If none is free, it aborts the oldest handshake and waits for its
// slot. The caller must call leave when done. enter returns false if ctx is done first.
func (g *handshakeLimiter) enter(ctx context.Context, c net.Conn) (leave func(), ok bool) {
	select {
	case g.slots <- struct{}{}:
	default:
		g.evict()
		select {
		case g.slots <- struct{}{}:
		case <-ctx.Done():
			return nil, false
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	e := g.pending.PushBack(c)
	return func() {
		g.mu.Lock()
		g.pending.Remove(e)
		g.mu.Unlock()
		<-g.slots
	}, true
}

func (g *handshakeLimiter) evict() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if e := g.pending.Front(); e != nil {
		g.pending.Remove(e)
		_ = e.Value.(net.Conn).Close()
	}
}

// connQueue is a net.Listener that returns connections that have passed the handshake.
type connQueue struct {
	addr net.Addr
	// onClose runs once, when the queue is closed. It may be nil.
	onClose func()
	done    chan struct{}

	mu     sync.Mutex // guards closed, and keeps sends on queue from racing with Close
	closed bool
	// queue holds the connections that have not been accepted yet. It is never closed.
	queue chan *authConn
}

func newConnQueue(addr net.Addr, onClose func()) *connQueue {
	return &connQueue{addr: addr, onClose: onClose, done: make(chan struct{}), queue: make(chan *authConn, maxWaiting)}
}

// isClosed reports whether Close was called.
func (in *connQueue) isClosed() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.closed
}

// ready reports whether deliver would accept a connection now. It returns false for a nil queue.
func (in *connQueue) ready() bool {
	if in == nil {
		return false
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	return !in.closed && len(in.queue) < cap(in.queue)
}

// deliver queues c, or returns false if the queue is closed or full.
func (in *connQueue) deliver(c *authConn) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.closed {
		return false
	}
	select {
	case in.queue <- c:
		return true
	default:
		return false
	}
}

// Accept implements net.Listener.
func (in *connQueue) Accept() (net.Conn, error) {
	select {
	case c := <-in.queue:
		return c, nil
	case <-in.done:
		return nil, &net.OpError{Op: "accept", Net: in.addr.Network(), Addr: in.addr, Err: net.ErrClosed}
	}
}

// Close implements net.Listener. It closes the connections that were not accepted.
func (in *connQueue) Close() error {
	in.mu.Lock()
	if in.closed {
		in.mu.Unlock()
		return nil
	}
	in.closed = true
	close(in.done)
	in.mu.Unlock()
	for {
		select {
		case c := <-in.queue:
			_ = c.NetConn().Close()
			_ = c.Close()
			continue
		default:
		}
		break
	}
	if in.onClose != nil {
		in.onClose()
	}
	return nil
}

// Addr implements net.Listener.
func (in *connQueue) Addr() net.Addr { return in.addr }

// logRejection logs a rejected connection, unless one was logged within the last second.
func (p *Port) logRejection(ctx context.Context, remote, reason string) {
	p.logRefusal(ctx, slog.LevelWarn, remote, reason)
}

func (p *Port) logRefusal(ctx context.Context, level slog.Level, remote, reason string) {
	if ok, suppressed := p.failures.Allow("", time.Now()); ok {
		p.log.Log(ctx, level, "peer connection refused", "remote", remote, "reason", reason, "suppressed", suppressed)
	}
}
