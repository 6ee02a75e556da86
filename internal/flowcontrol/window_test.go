// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"testing"
	"time"
)

// Claim: a full window converges to the bytes that the link carries within the goal.
func TestWindow_FollowsTheLink(t *testing.T) {
	const roundTrip, goal = 100 * time.Millisecond, 200 * time.Millisecond
	w := Window{Size: 1000, Min: 1000, Max: 100_000}
	for _, link := range []struct{ perSecond, want int }{{100_000, 20_000}, {1e9, w.Max}, {10_000, 2000}, {100, w.Min}} {
		for range 40 {
			transfer := time.Duration(w.Size) * time.Second / time.Duration(link.perSecond)
			w.Observe(w.Size, max(roundTrip, transfer), goal)
		}
		w.Observe(1, roundTrip, goal) // a quiet moment changes nothing
		if w.Size != link.want {
			t.Errorf("at %d bytes per second, the size is %d, want %d", link.perSecond, w.Size, link.want)
		}
	}
}
