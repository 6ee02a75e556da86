// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package delta

import (
	"math/rand/v2"
	"testing"
)

// BenchmarkUnlike measures the wasted cost of a delta between two small, unrelated states.
func BenchmarkUnlike(b *testing.B) {
	states := make([]byte, 2<<10)
	rand.NewChaCha8([32]byte{1}).Read(states)
	for b.Loop() {
		if _, ok := EncodeWithin(states[:1<<10], states[1<<10:], 768); ok {
			b.Fatal("random bytes were found to have much in common")
		}
	}
}
