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
	// burst is the maximum idle time that a Throttle credits to later calls.
	burst = 50 * time.Millisecond
	// maxChunkTime is the maximum time between two calls that counts as work. The throttle assumes
	// that the caller spent any further time waiting.
	maxChunkTime = 10 * time.Millisecond
)

// Throttle limits a byte rate. Create one with [NewThrottle]. It is safe for concurrent use.
type Throttle struct {
	rate  int64 // bytes per second
	pacer *Pacer

	mu   sync.Mutex
	next time.Time // when the bytes admitted so far will have passed at the configured rate
	last time.Time // when bytes were last admitted
}

// NewThrottle returns a Throttle for a positive rate. It also applies the pauses of p.
func NewThrottle(bytesPerSecond int64, p *Pacer) *Throttle {
	return &Throttle{rate: bytesPerSecond, pacer: p}
}

// Wait blocks until n more bytes are allowed. If ctx is done, it returns the cause, and the bytes
// still count.
func (t *Throttle) Wait(ctx context.Context, n int64) error {
	t.mu.Lock()
	now := time.Now()
	if earliest := now.Add(-burst); t.next.Before(earliest) {
		t.next = earliest
	}
	t.next = t.next.Add(time.Duration(float64(n) / float64(t.rate) * float64(time.Second)))
	delay := max(t.next.Sub(now), t.pacer.Pause(min(now.Sub(t.last), maxChunkTime)))
	t.last = now.Add(delay)
	t.mu.Unlock()
	async.Sleep(ctx, delay)
	return context.Cause(ctx)
}
