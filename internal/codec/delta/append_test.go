// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package delta

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

// Claim: Apply and ApplyOver rebuild the same states from a sequence of appends and other deltas.
// ApplyOver copies the state for only a few of the appends.
func TestApplyOver(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var want, state, spare []byte
	copies := 0
	const rounds = 1000
	for round := range rounds {
		keep, tail := max(0, len(want)-r.IntN(50)), bytes.Repeat([]byte{byte(round)}, r.IntN(3)*r.IntN(300))
		next := slices.Concat(want[:keep], tail)
		d := EncodeAppend(int64(len(want)), int64(keep), tail)
		if round%100 == 50 {
			next = slices.Concat([]byte("front"), want)
			d = Encode(want, next)
		}
		if got, err := Apply(want, d, 1<<20); err != nil || !bytes.Equal(got, next) {
			t.Fatalf("round %d: Apply returned another state, error %v", round, err)
		}
		got, unused, err := ApplyOver(spare, state, d, 1<<20)
		if err != nil || !bytes.Equal(got, next) {
			t.Fatalf("round %d: ApplyOver returned another state, error %v", round, err)
		}
		if len(got) > 0 && len(state) > 0 && &got[0] != &state[0] {
			copies++
		}
		want, state, spare = next, got, unused
	}
	if copies > rounds/10 {
		t.Errorf("%d of %d deltas copied the state", copies, rounds)
	}
	damaged := EncodeAppend(int64(len(state)), 10, []byte("tail"))
	damaged[len(damaged)-1]++
	if _, _, err := ApplyOver(spare, state, damaged, 1<<20); err == nil {
		t.Error("ApplyOver accepted damaged literals")
	}
}
