// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/codec/record"
)

// Claim: more parts share a sync if syncs are slow, but not if the disk lacks bandwidth. Saves then
// join the next sync too. The window is wider without recent saves. Method: in each round, the disk
// syncs twice and writes all parts in flight.
func TestSyncSharing_FollowsTheDisk(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		sync, perPart   time.Duration
		isAlone         bool
		want, wantSaves int
	}{
		"a fast disk":            {ms / 5, ms / 20, true, 2, 2},
		"a cloud volume":         {5 * ms, ms, false, maxSharedParts, 4},
		"an idle cloud volume":   {5 * ms, ms, true, maxAloneParts, 4},
		"too little bandwidth":   {5 * ms, 30 * ms, false, 2, 2},
		"idle, and no bandwidth": {5 * ms, 70 * ms, true, 2, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, func(cfg *Config) { cfg.SyncLatency = func() time.Duration { return c.sync } })
				defer r.Close()
				r.lead(1)
				r.submit(t.Context(), save(99, 10))
				r.apply(r.applies())
				if c.isAlone {
					time.Sleep(2 * quietTime)
				}
				for n := range 200 {
					r.submit(t.Context(), part(n, record.PartSize))
				}
				for range 5 {
					inFlight := r.Stats().InFlight
					time.Sleep(2*c.sync + time.Duration(inFlight)*c.perPart)
					for range inFlight {
						r.apply(r.applies())
					}
					synctest.Wait()
				}
				if got := r.Stats().InFlight; got != c.want {
					t.Errorf("%d parts are in flight, want %d", got, c.want)
				}
				if got := r.SharesSyncs(); got != (c.want > 2) {
					t.Errorf("SharesSyncs returns %v with %d parts", got, c.want)
				}
				for n := range 4 {
					r.submit(t.Context(), save(n, 10))
					time.Sleep(c.sync)
				}
				if got := r.Stats().InFlight - c.want; got != c.wantSaves {
					t.Errorf("%d saves are in flight beside the parts, want %d", got, c.wantSaves)
				}
			})
		})
	}
}
