// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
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
	p.failures.warn(ctx, "listener", err.Error())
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
	below := &gathered{Conn: raw}
	c := tls.Server(below, p.server)
	t, theirs, ours, err := p.receive(ctx, c)
	if err != nil {
		_ = raw.Close()
		p.refused(ctx, raw.RemoteAddr(), err)
		return
	}
	remote := theirs.identity
	// Register before authorizing. A later Drop then finds the connection, and an earlier Drop is
	// reflected in the verdict.
	conn := p.keep(below, c, remote, theirs.kind, t.secret)
	if conn == nil {
		return
	}
	v := p.verdictOn(theirs, ours)
	if v == verdictOK && !p.ready(theirs.kind) {
		v = verdictBusy
	}
	if err := p.answer(c, &t, v); err != nil || v != verdictOK || !stop() {
		_ = conn.Close()
		if err == nil && v != verdictOK {
			reason := v.reason(ours, remote)
			if t.acceptor[tidyByte]&succeedsBit != 0 {
				reason = fmt.Sprintf("node %s comes back, whose place this cluster has taken: start it with an empty data directory", remote)
			}
			p.failures.warn(ctx, raw.RemoteAddr().String(), reason)
		}
		return
	}
	if !p.deliver(theirs.kind, conn) {
		_ = conn.Close()
	}
}

// target returns the queue for connections of kind k, or nil if there is none.
func (p *Port) target(k kind) *intake {
	if k == kindRaft {
		return p.raftIntake()
	}
	return p.rpc
}

// ready reports whether a connection of kind k would be accepted now.
func (p *Port) ready(k kind) bool { return k == kindLine || p.target(k).ready() }

func (p *Port) deliver(k kind, c *secured) bool {
	if k == kindLine {
		return p.holdLine(c)
	}
	return p.target(k).deliver(c)
}

// logFailedHandshake logs why a handshake from remote failed. It ignores clients that sent nothing,
// such as health checks and port scanners.
func (p *Port) refused(ctx context.Context, remote net.Addr, err error) {
	reason := err.Error()
	switch {
	case errors.Is(err, errSilent), errors.Is(ctx.Err(), context.Canceled):
		return
	case ctx.Err() != nil:
		reason = fmt.Sprintf("took longer than %v", p.timeout)
	case errors.Is(err, net.ErrClosed):
		reason = "given up as the oldest of too many"
	}
	p.failures.warn(ctx, remote.String(), reason)
}
