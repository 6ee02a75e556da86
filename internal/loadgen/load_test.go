// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package loadgen

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Claim: Run counts successes and failures. It does not count calls that begin during the warm-up,
// or calls that are still running when the measurement ends.
func TestTally_Run(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refused := errors.New("refused")
		var tally Tally
		took := tally.Run(t.Context(), 3, func(ctx context.Context, client, _ int) error {
			time.Sleep(300 * time.Millisecond)
			if client == 0 {
				return refused
			}
			return ctx.Err()
		}, time.Second, func() { time.Sleep(time.Second) })
		// Only the two calls that each client begins at 1.2 s and 1.5 s are counted. The call that
		// begins at 1.8 s ends after the measurement.
		if took != time.Second || tally.Count() != 4 || tally.Failed() != 2 || !errors.Is(tally.Err(), refused) || tally.Times() != (Times{300, 300, 300}) {
			t.Errorf("%v: %d calls of %+v, %d failed: %v", took, tally.Count(), tally.Times(), tally.Failed(), tally.Err())
		}
	})
}

// Claim: Each respects its concurrency limit, stops after an error, and does not report success
// once its context is done.
func TestEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		err := Each(t.Context(), 10, 4, func(int) error { time.Sleep(time.Second); return nil })
		if took := time.Since(begin); err != nil || took != 3*time.Second {
			t.Errorf("ten calls of a second, four at a time, took %v: %v", took, err)
		}
		refused := errors.New("refused")
		var calls atomic.Int64
		err = Each(t.Context(), 100, 1, func(int) error { calls.Add(1); return refused })
		if !errors.Is(err, refused) || calls.Load() > 2 {
			t.Errorf("%d calls: %v", calls.Load(), err)
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if err := Each(ended, 1, 1, func(int) error { return nil }); !errors.Is(err, context.Canceled) {
			t.Errorf("after the end of the context: %v", err)
		}
	})
}
