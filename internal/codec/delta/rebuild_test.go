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

// scatter changes about one byte in every 300.
func scatter(rng *rand.Rand, state []byte) []byte {
	next := bytes.Clone(state)
	for range len(next) / 300 {
		next[rng.IntN(len(next))]++
	}
	return next
}

// A Rebuilder gives the last state of a history, whichever limits its deltas exceed, and leaves a
// base that it does not own unchanged.
func TestRebuilder_GivesTheLastState(t *testing.T) {
	deferred, applied := 0, 0
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 1))
		first := text(seed, minDeferredSize/2+rng.IntN(3*minDeferredSize))
		base, isOwned := bytes.Clone(first), seed%2 == 0
		r, state := NewRebuilder(base, isOwned), first
		for range rng.IntN(16) {
			a, b := rng.IntN(len(state)+1), rng.IntN(len(state)+1)
			a, b = min(a, b), max(a, b)
			next := [][]byte{
				state, join(state[:a], state[b:]), join(state[b:], state[:b]), join(state[:b], state[a:]), scatter(rng, state),
				join(state, text(seed, 500)), join(state[:a], noise(seed, 300), state[a:]), join(noise(seed, minDeferredSize), state[b:]),
			}[rng.IntN(8)]
			d := Encode(state, next)
			if err := r.Apply(d, testLimit); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			clear(d)
			state = next
			if r.deferred != nil {
				deferred++
			} else {
				applied++
			}
		}
		if got := r.State(); !bytes.Equal(got, state) {
			t.Fatalf("seed %d: got a wrong state of %d bytes, want %d bytes", seed, len(got), len(state))
		}
		if !isOwned && !bytes.Equal(base, first) {
			t.Fatalf("seed %d: the base has changed", seed)
		}
	}
	if min(deferred, applied) < 50 {
		t.Errorf("%d deltas were deferred and %d applied at once, want at least 50 of each", deferred, applied)
	}
}

// A chat whose counter changes at the front is not copied for each of its deltas.
func TestRebuilder_CopiesAChatOnce(t *testing.T) {
	base := text(1, 4*minDeferredSize)
	r, state := NewRebuilder(base, true), base
	for step := range uint64(63) {
		next := join(noise(step, 8), state[8:], text(step, 200))
		if err := r.Apply(Encode(state, next), testLimit); err != nil {
			t.Fatal(err)
		}
		if &r.state[0] != &base[0] {
			t.Fatalf("delta %d has copied the state", step+1)
		}
		state = next
	}
	if !bytes.Equal(r.State(), state) {
		t.Error("the state is wrong")
	}
}

// Apply checks a delta that it could defer as strictly as any other.
func TestRebuilder_RejectsInvalidDeltas(t *testing.T) {
	base := text(1, 2*minDeferredSize)
	second := join(base, []byte("more"))
	good := Encode(second, join(second, []byte("end")))
	damaged := bytes.Clone(good)
	damaged[len(damaged)-1]++
	for name, tc := range map[string]struct {
		delta []byte
		limit int64
		want  error
	}{
		"empty":        {nil, testLimit, hawser.ErrCorrupt},
		"damaged":      {damaged, testLimit, hawser.ErrCorrupt},
		"another base": {Encode(base, second), testLimit, hawser.ErrCorrupt},
		"too large":    {good, int64(len(second)), hawser.ErrTooLarge},
	} {
		r := NewRebuilder(base, false)
		if err := r.Apply(Encode(base, second), testLimit); err != nil {
			t.Fatal(err)
		}
		if err := r.Apply(tc.delta, tc.limit); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
	}
}
