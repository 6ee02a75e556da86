// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/codec/record"
)

const testDistance = 160 * time.Millisecond

func newDistantRig(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, func(c *Config) {
		c.fullCommands = defaultFullCommands
		c.Distance = func() time.Duration { return testDistance }
		c.SyncTime = func() time.Duration { return time.Millisecond }
	})
	t.Cleanup(r.Close)
	r.lead(1)
	return r
}

// Claim: small entries overlap 16 times per round trip, and their number stays bounded if none is applied.
func TestOverlap_SpacesSmallEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newDistantRig(t)
		for _, want := range []int{overlappingEntries, 2 * overlappingEntries, maxOverlap, maxOverlap} {
			inFlight := 0
			for n := range 160 {
				r.submit(t.Context(), save(n, 10))
				inFlight = r.Stats().InFlight
				time.Sleep(time.Millisecond)
			}
			if inFlight != want {
				t.Errorf("%d entries are in flight, want %d", inFlight, want)
			}
		}
	})
}

// Claim: more parts travel together while they are fast, and a slow part makes the next one travel alone.
func TestOverlap_PartsFollowTheLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newDistantRig(t)
		for n := range 40 {
			r.submit(t.Context(), part(n, record.PartSize))
		}
		for round, step := range []struct {
			inFlight int
			took     time.Duration
		}{{1, testDistance}, {2, testDistance}, {4, testDistance}, {7, slowPart}, {1, 2 * idleTime}, {1, 0}} {
			if got := r.Stats().InFlight; got != step.inFlight {
				t.Fatalf("round %d: %d parts are in flight, want %d", round, got, step.inFlight)
			}
			time.Sleep(step.took)
			for range step.inFlight {
				r.apply(r.applies())
			}
			synctest.Wait()
		}
	})
}
