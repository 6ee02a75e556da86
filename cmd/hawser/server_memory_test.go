// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import "testing"

// Claim: garbage may add a quarter to a large heap, and the limit never comes down to what is in use.
func TestMemoryLimit(t *testing.T) {
	for used, want := range map[uint64]int64{0: leastMemoryLimit, 1 << 30: leastMemoryLimit, 4 << 30: 5 << 30} {
		if got := memoryLimit(used); got != want {
			t.Errorf("with %d bytes in use: %d, want %d", used, got, want)
		}
	}
}
