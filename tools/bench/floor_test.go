// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import "testing"

// Claim: a run whose delays had no effect fails, instead of reporting fast saves.
func TestParseFloor(t *testing.T) {
	for out, isValid := range map[string]bool{"5.36\n": true, "4.00\n": true, "2.61\n": false, "": false} {
		if ms, err := parseFloor(out); (err == nil) != isValid {
			t.Errorf("%q: got %v ms and the error %v", out, ms, err)
		}
	}
}
