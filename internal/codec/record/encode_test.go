// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package record_test

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hawserdb/hawser/internal/codec/record"
)

// Claim: Unrelated, which lets an encoder skip the search for a delta, returns true only for two
// short, random states that share less than a tenth of their bytes.
func TestUnrelated(t *testing.T) {
	noise := make([]byte, 16<<10)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(noise) // never fails
	base, other := noise[:1000], noise[1000:2000]
	if !record.Unrelated(base, other) {
		t.Error("two random states are related")
	}
	for at := 0; at <= 900; at++ {
		if record.Unrelated(base, slices.Concat(other[:at], base[300:400], other[at+100:])) {
			t.Fatalf("100 common bytes at %d were missed", at)
		}
	}
	for name, pair := range map[string][2][]byte{
		"text": {base, bytes.Repeat([]byte("text "), 200)}, "empty": {base, nil}, "long base": {noise[2000:], other}, "long target": {base, noise[2000:]},
	} {
		if record.Unrelated(pair[0], pair[1]) {
			t.Errorf("%s: the search is skipped", name)
		}
	}
}
