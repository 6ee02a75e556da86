// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"container/list"
	"context"
	"net"
	"sync"
)

// handshakeLimiter limits concurrent handshakes. When it is full, it aborts the oldest one, which
// must be stalled because a healthy handshake takes milliseconds.
type gate struct {
	// slots holds one value per handshake in progress. Its capacity is the limit.
	slots chan struct{}

	mu      sync.Mutex
	pending list.List // of net.Conn, oldest first
}

func newGate(limit int) *gate { return &gate{slots: make(chan struct{}, limit)} }

// enter acquires a slot for c. If none is free, it aborts the oldest handshake and waits for its
// slot. The caller must call leave when done. enter returns false if ctx is done first.
func (g *gate) enter(ctx context.Context, c net.Conn) (leave func(), ok bool) {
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

func (g *gate) evict() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if e := g.pending.Front(); e != nil {
		g.pending.Remove(e)
		_ = e.Value.(net.Conn).Close()
	}
}
