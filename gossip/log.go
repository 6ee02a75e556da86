// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// maxLines limits memberlist's log lines per second, because any incoming packet can cause one.
const maxLines = 10

// throttled is a rate-limited log handler. It caps the level at warning, because gossip problems
// are not errors of this node.
type throttled struct {
	slog.Handler
	budget *budget
}

// budget counts records within one second.
type budget struct {
	mu         sync.Mutex
	window     time.Time
	used       int
	suppressed int
}

// take reports whether another record may be logged at now. At the start of a new window, it also
// returns the number of records suppressed in the previous one.
func (b *budget) take(now time.Time) (ok bool, suppressed int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Sub(b.window) >= time.Second {
		suppressed = b.suppressed
		b.window, b.used, b.suppressed = now, 0, 0
	}
	if b.used >= maxLines {
		b.suppressed++
		return false, 0
	}
	b.used++
	return true, suppressed
}

func newThrottled(h slog.Handler) *throttled { return &throttled{Handler: h, budget: &budget{}} }

// Handle implements slog.Handler.
func (t *throttled) Handle(ctx context.Context, r slog.Record) error {
	ok, suppressed := t.budget.take(r.Time)
	if !ok {
		return nil
	}
	r.Level = min(r.Level, slog.LevelWarn)
	if suppressed > 0 {
		r.AddAttrs(slog.Int("suppressed", suppressed))
	}
	return t.Handler.Handle(ctx, r)
}

// gatedHandler forwards records until its gate is closed. memberlist's goroutines can log briefly
// after its shutdown.
type gatedHandler struct {
	slog.Handler
	gate *gate
}

type gate struct {
	mu     sync.RWMutex
	closed bool
}

// Handle implements slog.Handler.
func (u gatedHandler) Handle(ctx context.Context, r slog.Record) error {
	u.gate.mu.RLock()
	defer u.gate.mu.RUnlock()
	if u.gate.closed {
		return nil
	}
	return u.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (u gatedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return gatedHandler{u.Handler.WithAttrs(attrs), u.gate}
}

// WithGroup implements slog.Handler.
func (u gatedHandler) WithGroup(name string) slog.Handler {
	return gatedHandler{u.Handler.WithGroup(name), u.gate}
}

// close discards all later records.
func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}
