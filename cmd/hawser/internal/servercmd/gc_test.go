// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import "testing"

// Claim: between collections, a small heap may double, a medium heap may grow by 128 MiB, and a
// large heap may grow by a quarter. The memory limit always exceeds the live heap.
func TestGCSettingsFor(t *testing.T) {
	for used, want := range map[uint64]gcSettings{
		0: {100, minMemoryLimit}, 100 << 20: {100, minMemoryLimit}, 256 << 20: {50, minMemoryLimit},
		1 << 30: {25, minMemoryLimit}, 4 << 30: {25, 5 << 30},
	} {
		if got := gcSettingsFor(used, 0); got != want {
			t.Errorf("with %d bytes in use: %v, want %v", used, got, want)
		}
	}
	if got := gcSettingsFor(100<<20, 300<<20); got.limit != 200<<20 {
		t.Errorf("with 300 MiB of memory, the limit is %d", got.limit)
	}
}
