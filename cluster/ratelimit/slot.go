// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"context"
	"time"
)

// Slot is an open stream that counts against its caller's limits.
type Slot struct {
	meters []*meter
	// Close ends the stream. It must be called exactly once.
	Close func()
}

// Open is like [Limiter.Take] for a streaming call, which also counts as an open stream.
func (k *Limiter) Open(ctx context.Context, method string, req any) (Slot, error) {
	taken, err := k.Take(ctx, method, req)
	if err != nil {
		return Slot{}, err
	}
	closed, err := open(taken.meters)
	if err != nil {
		taken.Undo()
	}
	return Slot{meters: taken.meters, Close: closed}, err
}

// Charge counts the bytes of a message, and returns the time for which the stream must then pause.
func (s Slot) Charge(bytes int) time.Duration { return charge(s.meters, bytes) }
