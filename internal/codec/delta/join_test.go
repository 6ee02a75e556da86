// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package delta

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/hawserdb/hawser"
)

// A joined delta gives the same result as its deltas applied in order, for insertions, removals,
// moves and repetitions.
func TestJoin(t *testing.T) {
	joined := 0
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		base := text(seed, 100+rng.IntN(5000))
		state, deltas := base, [][]byte(nil)
		for range rng.IntN(12) {
			a, b := rng.IntN(len(state)+1), rng.IntN(len(state)+1)
			a, b = min(a, b), max(a, b)
			next := [][]byte{
				state, state[:a], join(state[:a], state[b:]), join(state[b:], state[:b]), join(state[:b], state[a:]),
				join(state[:a], noise(seed, rng.IntN(300)), state[a:]), join(state[:a], text(seed, 70), state[b:]),
			}[rng.IntN(7)]
			deltas, state = append(deltas, Encode(state, next)), next
		}
		d, ok, err := Join(int64(len(base)), deltas, testLimit)
		if err != nil {
			t.Fatal(err)
		}
		if !ok {
			continue
		}
		joined++
		if got, err := Apply(base, d, testLimit); err != nil || !bytes.Equal(got, state) || d[0] != formatRaw {
			t.Fatalf("seed %d: %d deltas give %d bytes, not %d: %v", seed, len(deltas), len(got), len(state), err)
		}
	}
	if joined < 100 {
		t.Errorf("joined only %d of 300", joined)
	}
}

// Join rejects deltas that Apply rejects, and limits the growth in the number of parts.
func TestJoin_Refuses(t *testing.T) {
	base := text(1, 2000)
	size := int64(len(base))
	good := Encode(base, join(base, []byte("more")))
	damaged := bytes.Clone(good)
	damaged[len(damaged)-1]++
	for _, tc := range []struct {
		deltas [][]byte
		limit  int64
		want   error
	}{
		{[][]byte{nil}, testLimit, hawser.ErrCorrupt},
		{[][]byte{damaged}, testLimit, hawser.ErrCorrupt},
		{[][]byte{good, good}, testLimit, hawser.ErrCorrupt},
		{[][]byte{good}, size, hawser.ErrTooLarge},
	} {
		if d, ok, err := Join(size, tc.deltas, tc.limit); ok || !errors.Is(err, tc.want) {
			t.Errorf("%d bytes, %t, %v, want %v", len(d), ok, err, tc.want)
		}
	}
	var deltas [][]byte
	for state := base; len(deltas) < 12; { // each delta doubles the number of separate ranges that the joined delta needs
		next := join(state[1:], []byte("x"), state)
		deltas, state = append(deltas, Encode(state, next)), next
	}
	for n, want := range map[int]bool{0: true, 3: true, 12: false} {
		if d, ok, err := Join(size, deltas[:n], testLimit); ok != want || err != nil {
			t.Errorf("%d deltas: %d bytes, %t, %v", n, len(d), ok, err)
		}
	}
}
