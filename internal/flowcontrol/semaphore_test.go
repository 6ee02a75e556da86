// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import "testing"

// Claim: each identity leaves some slots free for other identities, callers without an identity may
// take all remaining slots, and released slots are free again.
func TestFairSemaphore(t *testing.T) {
	p := NewFairSemaphore(64, 3)
	for _, step := range []struct {
		identity string
		want     int
	}{{"a", 48}, {"b", 12}, {"a", 0}, {"", 4}, {"c", 0}} {
		got := 0
		for p.TryAcquire(step.identity, 1) {
			got++
		}
		if got != step.want {
			t.Errorf("%q took %d places, want %d", step.identity, got, step.want)
		}
	}
	if p.Release("a", 1); !p.TryAcquire("c", 1) {
		t.Error("a released place is not free")
	}
}
