// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import "testing"

// Claim: a size is read in its usual spellings, and a decimal unit is rejected instead of guessed.
func TestParseSize(t *testing.T) {
	for text, want := range map[string]uint64{"7": 7, "512MiB": 512 << 20, "512Mi": 512 << 20, " 2 gib": 2 << 30, "1TiB": 1 << 40} {
		if got, err := ParseSize("size", text); err != nil || got != want {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "MiB", "-1", "1.5GiB", "512MB", "9999999TiB"} {
		if got, err := ParseSize("size", text); err == nil {
			t.Errorf("%q: %d, want an error", text, got)
		}
	}
}
