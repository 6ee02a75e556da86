// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package foldercmd

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/app/folder"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// maxHandshakes limits the connections that have not sent the key yet.
	maxHandshakes = 256
	// acceptRetryInterval is the pause after a failed accept, as when file descriptors run out.
	acceptRetryInterval = 100 * time.Millisecond
	// busyInterval is the interval at which an idle node checks whether its backups are complete.
	busyInterval = 250 * time.Millisecond
)

// holds tracks the clients of a folder's node. Each client holds a connection open, and the node
// keeps running while any such connection exists.
type holds struct {
	key, reply string
	idle       time.Duration
	// isBusy is called when the idle time has passed. The node keeps running while it returns true.
	isBusy func() bool
	// beforeAdmit is called for each new client that has sent the key.
	beforeAdmit func()

	mu      sync.Mutex // guards the fields below
	clients int
	// idleSince is the time at which the last client left.
	idleSince time.Time
	// expired is set when the idle time has passed. No client is admitted afterwards.
	expired bool
}

func newHolds(idle time.Duration) *holds {
	return &holds{key: rand.Text(), reply: rand.Text(), idle: idle, isBusy: func() bool { return false }, beforeAdmit: func() {}}
}

// serve accepts clients until none has been connected for the idle time, or until ctx ends. It then
// closes l and all connections.
func (h *holds) serve(ctx context.Context, l net.Listener) {
	ctx, cancel := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	h.idleSince = time.Now()
	tasks.Go(func() {
		handshakes := make(chan struct{}, maxHandshakes)
		for ctx.Err() == nil {
			handshakes <- struct{}{}
			conn, err := l.Accept()
			if err != nil {
				<-handshakes
				async.Sleep(ctx, acceptRetryInterval)
				continue
			}
			tasks.Go(func() {
				defer func() { _ = conn.Close() }()
				defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
				ok := h.hasKey(conn)
				<-handshakes
				if ok {
					h.hold(conn)
				}
			})
		}
	})
	for left := h.idle; left > 0 && async.Sleep(ctx, left); {
		left = h.timeLeft()
	}
	cancel()
	_ = l.Close()
	tasks.Wait()
}

// hasKey reports whether the client sends the key in time.
func (h *holds) hasKey(conn net.Conn) bool {
	_ = conn.SetReadDeadline(time.Now().Add(folder.HandshakeTimeout))
	got := make([]byte, len(h.key)+1)
	_, err := io.ReadFull(conn, got)
	_ = conn.SetReadDeadline(time.Time{})
	return err == nil && subtle.ConstantTimeCompare(got, []byte(h.key+"\n")) == 1
}

// hold counts conn as a client until the connection closes. It sends the reply only after it has
// counted the client. The node therefore never exits as idle while a client that has received the
// reply is connected.
func (h *holds) hold(conn net.Conn) {
	h.beforeAdmit()
	if !h.add(1) {
		return
	}
	defer h.add(-1)
	if _, err := io.WriteString(conn, h.reply+"\n"); err == nil {
		_, _ = conn.Read(make([]byte, 1))
	}
}

// add adds n, which may be negative, to the number of connected clients. It reports whether the
// node still admits clients.
func (h *holds) add(n int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clients += n
	h.idleSince = time.Now()
	return !h.expired
}

// timeLeft returns the minimum time until the node exits for lack of clients. Once timeLeft has
// returned 0, the node admits no more clients.
func (h *holds) timeLeft() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.clients > 0 {
		return h.idle
	}
	left := max(h.idle-time.Since(h.idleSince), 0)
	if left == 0 && h.isBusy() {
		return busyInterval
	}
	h.expired = left == 0
	return left
}
