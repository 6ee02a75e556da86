// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/testutil"
)

// One log produces the same results and state regardless of batching, restarts, power failures and
// swaps. Each run uses a new seed and prints it.
func TestMachine_OneLogOneDigest(t *testing.T) {
	seed := testutil.Seed(t)
	for round := range uint64(3) {
		rng := rand.New(rand.NewPCG(seed, round))
		log := randomLog(t, rng, 300)
		first := newReplica(t, rng, log, nil)
		for first.next < len(log) {
			first.apply(1)
		}
		want := first.digest()
		for name, disturb := range disturbances(log) {
			t.Run(name, func(t *testing.T) {
				r := newReplica(t, rng, log, first.got)
				for r.next < len(log) {
					r.apply(1 + rng.IntN(30))
					if rng.IntN(6) == 0 {
						disturb(r)
					}
				}
				if got := r.digest(); got != want {
					t.Fatalf("round %d: digest %v, the first replica's is %v", round, got, want)
				}
			})
		}
	}
}

// After every command, each existing version is rebuilt to its exact bytes, and every other version
// returns the right error. A recount of the store matches the machine's counters and finds no
// orphans.
func TestMachine_Model(t *testing.T) {
	testutil.SkipUnderRace(t)
	seed := testutil.Seed(t)
	g := newGenerator(t, rand.New(rand.NewPCG(seed, 0)))
	g.newer, g.restores = true, seed%2 == 0
	done := map[string]int{}
	for n := range 600 {
		for _, c := range g.commands() {
			g.apply(g.stamp(n), c)
			done[fmt.Sprintf("%T", c)]++
			fsm.CheckStore(t, g.m)
			if t.Failed() {
				t.Fatalf("after %T %+v", c, c)
			}
		}
		g.model.check(g.m)
	}
	restore(t, g.m).see(func(v *fsm.View) error { g.model.checkLiveTags(v); return nil })
	t.Logf("commands %v, %d deltas did not fit, transactions %v", done, g.model.refused, g.model.outcomes)
}

func disturbances(log []fsm.Entry) map[string]func(*replica) {
	return map[string]func(*replica){
		"batching": func(*replica) {},
		"restart":  (*replica).restart,
		"crash":    (*replica).crash,
		"flush": func(r *replica) {
			if err := r.m.Flush(); err != nil {
				r.t.Fatal(err)
			}
		},
		"swap": func(r *replica) {
			other := newReplica(r.t, r.rng, log, nil)
			for other.next < r.next+r.rng.IntN(40) && other.next < len(log) {
				other.apply(1 + r.rng.IntN(50))
			}
			if index, _ := other.m.Applied(); index >= r.applied() {
				r.swapFrom(other)
			}
		},
	}
}

func (r *replica) applied() uint64 {
	index, _ := r.m.Applied()
	return index
}

// After a power failure at any point, the state is exactly the state at its applied index, which is
// at least the index that Durable returned. Another replica provides the digest of every prefix.
func TestMachine_PowerCutKeepsPrefix(t *testing.T) {
	seed := testutil.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	log := randomLog(t, rng, 250)
	first := newReplica(t, rng, log, nil)
	digests := map[uint64]digests{0: first.digest()}
	for first.next < len(log) {
		first.apply(1)
		digests[first.applied()] = first.digest()
	}
	r := newReplica(t, rng, log, first.got)
	lost := 0
	for cuts := range 40 {
		if r.next == len(log) {
			r = newReplica(t, rng, log, first.got)
		}
		for range rng.IntN(12) {
			r.apply(1 + rng.IntN(12))
		}
		before := r.applied()
		r.crash()
		if got, want := r.digest(), digests[r.applied()]; got != want {
			t.Fatalf("after power cut %d at index %d the state is not that of the index", cuts, r.applied())
		}
		if r.applied() < before {
			lost++
		}
	}
	if lost == 0 {
		t.Error("no power cut lost anything: the test shows nothing")
	}
}
