// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import "testing"

// Claim: garbage may double a small heap, add 128 MiB to a medium heap, and add a quarter to a
// large heap. The limit always exceeds the live size.
func TestGCSettingsFor(t *testing.T) {
	for used, want := range map[uint64]gcSettings{
		0: {100, minMemoryLimit}, 100 << 20: {100, minMemoryLimit}, 256 << 20: {50, minMemoryLimit},
		1 << 30: {25, minMemoryLimit}, 4 << 30: {25, 5 << 30},
	} {
		if got := gcSettingsFor(used); got != want {
			t.Errorf("with %d bytes in use: %v, want %v", used, got, want)
		}
	}
}
