// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"context"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

const (
	// burst is for how long a Throttle that was idle lets everything pass.
	burst = 50 * time.Millisecond
	// maxPiece is how long the work for what passes at a time may take. If more time went
	// by, somebody was waited for.
	maxPiece = 10 * time.Millisecond
)

// Throttle holds bytes to a rate. Make one with [NewThrottle]. It is safe for
// concurrent use.
type Throttle struct {
	rate  int64 // bytes per second
	pacer *Pacer

	mu   sync.Mutex
	next time.Time // when what was let pass will be paid for
	last time.Time // when something was let pass last
}

// NewThrottle returns a Throttle for a rate above 0. What it lets pass also rests as the pacer says.
func NewThrottle(bytesPerSecond int64, p *Pacer) *Throttle {
	return &Throttle{rate: bytesPerSecond, pacer: p}
}

// Wait returns when n more bytes may pass, or with ctx's cause; they count then
// too.
func (t *Throttle) Wait(ctx context.Context, n int64) error {
	t.mu.Lock()
	now := time.Now()
	if earliest := now.Add(-burst); t.next.Before(earliest) {
		t.next = earliest
	}
	t.next = t.next.Add(time.Duration(float64(n) / float64(t.rate) * float64(time.Second)))
	delay := max(t.next.Sub(now), t.pacer.Rest(min(now.Sub(t.last), maxPiece)))
	t.last = now.Add(delay)
	t.mu.Unlock()
	async.Sleep(ctx, delay)
	return context.Cause(ctx)
}
