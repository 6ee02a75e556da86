// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Claim: all users of a Throttle share its rate after an initial burst, and idle time earns at most
// one burst.
func TestThrottle_Rate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		throttle := NewThrottle(1000, &Pacer{})
		for range 2 {
			start := time.Now()
			var all sync.WaitGroup
			for range 4 {
				all.Go(func() {
					for range 100 {
						if err := throttle.Wait(t.Context(), 10); err != nil {
							t.Error(err)
						}
					}
				})
			}
			all.Wait()
			if took, want := time.Since(start), 4*time.Second-burst; took != want {
				t.Errorf("took %s, want %s", took, want)
			}
			time.Sleep(time.Hour)
		}
	})
}

// Claim: during commits, throttled work pauses for as long as it took, excluding time spent
// waiting.
func TestThrottle_Pauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pacer
		throttle := NewThrottle(1<<40, &p)
		for _, work := range []time.Duration{0, 5 * time.Millisecond, time.Minute} {
			time.Sleep(work)
			p.Committed(time.Millisecond)
			start := time.Now()
			if err := throttle.Wait(t.Context(), 1); err != nil {
				t.Fatal(err)
			}
			if took, want := time.Since(start), min(work, maxChunkTime); work > 0 && took != want {
				t.Errorf("rested for %s after %s, want %s", took, work, want)
			}
		}
	})
}

// Claim: Wait returns the context's cause as soon as the context is done, even if no delay is
// needed.
func TestThrottle_ContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		throttle := NewThrottle(1, &Pacer{})
		ctx, cancel := context.WithCancelCause(t.Context())
		gone := errors.New("gone")
		time.AfterFunc(time.Second, func() { cancel(gone) })
		start := time.Now()
		if err := throttle.Wait(ctx, 1000); !errors.Is(err, gone) || time.Since(start) != time.Second {
			t.Errorf("after %s: %v", time.Since(start), err)
		}
		if err := throttle.Wait(ctx, 0); !errors.Is(err, gone) {
			t.Error(err)
		}
		if err := NewThrottle(1000, &Pacer{}).Wait(ctx, 0); !errors.Is(err, gone) {
			t.Error(err)
		}
	})
}
