// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

// The pause before a retry doubles from firstBackoff. It grows up to maxCallBackoff between the attempts
// of a call, and up to maxWorkBackoff for the work of a transaction's participant.
const (
	firstBackoff   = 25 * time.Millisecond
	maxCallBackoff = 400 * time.Millisecond
	maxWorkBackoff = time.Second
)

// backOff sleeps before a retry. The delay doubles with each earlier pause, up to longest, and has
// a jitter of 25%.
func backOff(ctx context.Context, retries int, maxDelay time.Duration) {
	d := min(firstBackoff<<min(retries, 10), maxDelay)
	async.Sleep(ctx, d*3/4+rand.N(d/2))
}

// retry calls f with backoff until f succeeds, ctx ends, or worth returns false for f's error.
func retry(ctx context.Context, retryable func(error) bool, f func() error) error {
	for pauses := 0; ctx.Err() == nil; pauses++ {
		if err := f(); err == nil || ctx.Err() == nil && !retryable(err) {
			return err
		}
		backOff(ctx, pauses, maxWorkBackoff)
	}
	return context.Cause(ctx)
}
