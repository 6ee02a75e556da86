// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/telemetry/loglimit"
)

// maxLines limits memberlist's log lines per second, because any incoming packet can cause one.
const maxLines = 10

// throttled is a rate-limited log handler. It caps the level at warning, because gossip problems
// are not errors of this node.
type throttled struct {
	slog.Handler
	limiter *loglimit.Limiter
}

func newThrottled(h slog.Handler) *throttled {
	return &throttled{Handler: h, limiter: loglimit.New(maxLines, time.Second)}
}

// Handle implements slog.Handler.
func (t *throttled) Handle(ctx context.Context, r slog.Record) error {
	r.Level = min(r.Level, slog.LevelWarn)
	if isAboutOneProbe(r.Message) {
		r.Level = slog.LevelDebug
	}
	if !t.Enabled(ctx, r.Level) {
		return nil
	}
	ok, suppressed := t.limiter.Allow("", r.Time)
	if !ok {
		return nil
	}
	if suppressed > 0 {
		r.AddAttrs(slog.Int("suppressed", suppressed))
	}
	return t.Handler.Handle(ctx, r)
}

// isAboutOneProbe reports whether one lost packet between distant nodes can cause a message of
// memberlist. The conditions member-silent and gossip-blocked report lasting failures.
func isAboutOneProbe(message string) bool {
	return strings.Contains(message, "Failed fallback TCP ping") || strings.Contains(message, "Refuting a suspect message")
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

// close makes the log handlers that use g discard all later log records.
func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}
