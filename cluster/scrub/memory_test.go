// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"context"
	"crypto/sha256"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
)

// largeState returns a large state whose keyframe is inline.
func largeState() []byte {
	block := make([]byte, 20<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(block)
	return slices.Repeat(block, Large/len(block)+1)
}

// noRebuilds is a view that fails the test if a version from firstLarge on is rebuilt.
type noRebuilds struct {
	GateView

	t          *testing.T
	firstLarge uint64
}

func (v noRebuilds) Verify(id hawser.AgentID, from, to uint64, yield func(history.Verdict) bool) (uint64, error) {
	if to >= v.firstLarge {
		v.t.Errorf("versions %d to %d were rebuilt", from, to)
	}
	return v.GateView.Verify(id, from, to, yield)
}

// Claim: a gate rebuilds no version that passes through a state beyond its budget. It still verifies the
// agent's other versions and large keyframes, and lists the agent.
func TestGate_VerifiesWithinItsBudget(t *testing.T) {
	r, id, large := newReplicas(t, 1), agentID("a"), largeState()
	save := func(state []byte) { r.save(id, state, sha256.Sum256(state)) }
	save([]byte("small"))
	r.heads[id] = history.Base{Number: 1} // a wrong base makes the next version a keyframe
	r.bytes[id] = large
	save(large)
	save(append(slices.Clone(large), "more"...))
	save(large[:100])
	g := NewGate(2 * Large)
	var results []error
	if err := r.scrubbers[0].view(func(v View) error {
		_, _, err := g.Verify(t.Context(), noRebuilds{v, t, 2}, id, 0, 0, func(found history.Verdict) bool {
			results = append(results, found.Err)
			return true
		})
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if !slices.EqualFunc(results, []error{nil, nil, hawser.ErrTooLarge, hawser.ErrTooLarge}, errors.Is) {
		t.Errorf("the verdicts are %v, want two successes and two errors about memory", results)
	}
	want := MemoryError{Version: hawser.VersionRef{Agent: id, Number: 4}, Needed: 3 * int64(len(large)+4), Budget: 2 * Large}
	if got := g.Oversized(); !slices.Equal(got, []MemoryError{want}) {
		t.Errorf("Oversized returns %v, want %v", got, want)
	}
}

// Claim: a node that cannot rebuild a version gives no opinion on it. A large node with a wrong result
// therefore finds no majority, and the version does not become bad.
func TestScrubber_SmallNodesDoNotVote(t *testing.T) {
	r, id, large := newReplicas(t, 3), agentID("a"), largeState()
	r.scrubbers[1].cfg.Gate = NewGate(0)
	r.scrubbers[2].cfg.Gate = NewGate(0)
	r.save(id, large, sha256.Sum256(large))
	version := hawser.VersionRef{Agent: id, Number: r.save(id, append(slices.Clone(large), "more"...), hawser.Hash{1})}
	for i, s := range r.scrubbers {
		s.verify(t.Context(), task{agent: id, from: version.Number, to: version.Number}, &work{})
		if isSuspect := s.Stats().Suspects > 0; isSuspect != (i == 0) {
			t.Errorf("node %d suspects the version: %v", i, isSuspect)
		}
	}
	r.scrubbers[0].investigate(t.Context(), version)
	if state, _ := r.state(0, version); state != hawser.VersionLive {
		t.Errorf("the version is %v, want live", state)
	}
}

// Claim: a node that cannot rebuild a version still finds a damaged content. It repairs the content from one
// larger node, or from a majority of small nodes.
func TestScrubber_SmallNodeRepairsItsCopy(t *testing.T) {
	for name, budgets := range map[string][]int64{"one large node": {Unlimited, 0}, "only small nodes": {0, 0, 0}} {
		t.Run(name, func(t *testing.T) {
			r, id, state := newReplicas(t, len(budgets)), agentID("a"), largeState()
			for i, budget := range budgets {
				r.scrubbers[i].cfg.Gate = NewGate(budget)
			}
			for range 3 {
				state = append(slices.Clone(state), "more"...)
				r.save(id, state, sha256.Sum256(state))
			}
			r.alter(1, flipContent)
			small := r.scrubbers[1]
			small.verify(t.Context(), task{agent: id, from: 3, to: 3}, &work{})
			if got := small.Stats().Suspects; got != 1 {
				t.Fatalf("the node has %d suspects, want 1", got)
			}
			small.investigate(t.Context(), hawser.VersionRef{Agent: id, Number: 3})
			if got := small.Stats(); got.Repaired != 1 || got.Suspects != 0 {
				t.Errorf("the statistics are %+v, want one repair and no suspect", got)
			}
			r.sameEverywhere()
		})
	}
}

// Claim: reservations wait for each other while they would exceed the budget together.
func TestGate_ReservationsShareTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, version := NewGate(10*Large), hawser.VersionRef{Agent: agentID("a"), Number: 1}
		release, err := g.ReserveStates(t.Context(), version, 3, 2*Large)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := g.ReserveStates(ctx, version, 3, 2*Large); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a second reservation returned %v, want a timeout", err)
		}
		release()
		if _, err := g.ReserveStates(t.Context(), version, 3, 2*Large); err != nil {
			t.Errorf("after the release: %v", err)
		}
	})
}
