// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package streams

import (
	"testing"
	"time"
)

// Claim: writers that start at the same moment are spread evenly over the slots. Their pause grows
// with their number and with the latency of appends, stays within its bounds, and shrinks again.
func TestPacer_SpreadsWriters(t *testing.T) {
	const period, settle = 20 * time.Second, 8 * time.Second
	const slow, fast = 30 * time.Millisecond, 5 * time.Millisecond
	var p Pacer
	start := time.Unix(1e9, 0)
	for _, phase := range []struct {
		writers            int
		latency, wantPause time.Duration
	}{
		{1, slow, minPause},
		{100, slow, 100 * time.Millisecond},
		{500, slow, maxPause},
		{500, fast, 80 * time.Millisecond},
		{5000, slow, maxPause},
		{3, slow, minPause},
	} {
		start = start.Add(period)
		writers, wantPause := phase.writers, phase.wantPause
		wantGroup := int(time.Duration(writers)*slotLength/wantPause)*5/4 + slotWriters
		due := map[time.Duration]int{7 * time.Millisecond: writers}
		var appends int
		for now := time.Duration(0); now < period; now += time.Millisecond {
			group := due[now]
			if now >= settle {
				appends += group
			}
			if now >= settle && group > wantGroup {
				t.Fatalf("%d of %d writers append together at %v, want at most %d", group, writers, now, wantGroup)
			}
			for range group {
				pause := p.Next(start.Add(now), start.Add(now+phase.latency))
				if pause < minPause-slotLength/2 || pause > maxPause+slotLength/2 || (now+pause)%slotLength != 7*time.Millisecond {
					t.Fatalf("%d writers: got the pause %v at %v", writers, pause, now)
				}
				due[now+pause]++
			}
		}
		if mean := (period - settle) * time.Duration(writers) / time.Duration(appends); (mean - wantPause).Abs() > wantPause/10 {
			t.Errorf("%d writers pause for %v on average, want %v", writers, mean, wantPause)
		}
	}
}
