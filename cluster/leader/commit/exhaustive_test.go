// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
)

// exploration describes the worlds to visit.
type exploration struct {
	// agents, transfers and balance are the arguments of [newShape].
	agents, transfers string
	balance           int
	// faults is the max number of faults in one history. only restricts their kinds, unless it is nil.
	faults int
	only   []actionKind
}

// Claim: in every order of messages, commands and faults, the books are exact, each voter learns the true outcome
// of its votes, the lines keep their invariants, every transaction finishes before its deadline, and nothing
// leaks. Method: the test visits each reachable state of a scheduler, its voters and a model of the store once.
// Time passes only as a fault, or when nothing else can happen.
func TestScheduler_AllInterleavings(t *testing.T) {
	testutil.Medium(t)
	testutil.SkipUnderRace(t)
	exploreAll(t, 40_000, []exploration{
		{agents: "ooo", transfers: "ab bc ca", balance: 1},
		{agents: "oso", transfers: "ab ac ba", balance: 1},
		{agents: "oxo", transfers: "abc ca", balance: 2},
		{agents: "os", transfers: "ab ab", balance: 1, faults: 1},
		{agents: "ox", transfers: "ab ba", balance: 1, faults: 1},
		{agents: "oo", transfers: "ab!", balance: 1, faults: 1},
		{agents: "os", transfers: "ab+", balance: 1, faults: 1},
		{agents: "ox", transfers: "ab", balance: 1, faults: 2},
	})
}

// Claim: as for TestScheduler_AllInterleavings, with more transactions and faults.
func TestScheduler_MoreInterleavings(t *testing.T) {
	testutil.Long(t)
	testutil.SkipUnderRace(t)
	exploreAll(t, 100_000, []exploration{
		{agents: "oo", transfers: "ab ab", balance: 1, faults: 1},
		{agents: "os", transfers: "ab ba", balance: 1, faults: 1},
		{agents: "oo", transfers: "ab! ba", balance: 1, faults: 1},
		{agents: "os", transfers: "ab+ ba", balance: 1, faults: 1},
		{agents: "oxo", transfers: "ab ac", balance: 2, faults: 1},
		{agents: "oso", transfers: "ab bc", balance: 1, faults: 1},
		{agents: "ooo", transfers: "ab ac ba", balance: 1, faults: 1, only: []actionKind{faultLate, faultSave, faultReject}},
		{agents: "os", transfers: "ab", balance: 1, faults: 2},
		{agents: "oo", transfers: "ab ba", balance: 1, faults: 2, only: []actionKind{faultLate, faultAbandon, faultStoring, faultOwner}},
	})
}

// exploreAll fails unless the explorations visit at least minWorlds states.
func exploreAll(t *testing.T, minWorlds int, all []exploration) {
	t.Helper()
	worlds := 0
	for _, x := range all {
		t.Run(fmt.Sprintf("%s %s with %d faults", x.agents, x.transfers, x.faults), func(t *testing.T) {
			e := &explorer{t: t, exploration: x, seed: maphash.MakeSeed(), isOpen: map[uint64]bool{}, copier: copier{}}
			e.visit(newWorld(newShape(x.agents, x.transfers, x.balance), nil), x.faults)
			t.Logf("%d worlds, %d steps, %d ends", len(e.isOpen), e.steps, e.ends)
			worlds += len(e.isOpen)
		})
	}
	if worlds < minWorlds && !t.Failed() {
		t.Errorf("visited %d worlds, want at least %d", worlds, minWorlds)
	}
}

// explorer searches the states of a world depth first.
type explorer struct {
	exploration
	t       *testing.T
	seed    maphash.Seed
	copier  copier
	encoder encoder
	// isOpen has the hash of each visited state. It is set while the state is part of the current history.
	isOpen      map[uint64]bool
	history     []action
	steps, ends int
}

// maxHistory is a length that only a livelock reaches.
const maxHistory = 500

// visit visits the states that follow w with at most the given number of faults. It modifies w.
func (e *explorer) visit(w *world, faults int) {
	e.check(w)
	key := maphash.Bytes(e.seed, append(e.encoder.world(w), byte(faults)))
	isOpen, isKnown := e.isOpen[key]
	if isOpen || len(e.history) > maxHistory {
		w.failf("livelock")
		e.check(w)
	}
	if isKnown {
		return
	}
	e.isOpen[key] = true
	defer func() { e.isOpen[key] = false }()
	actions := w.progress()
	if len(actions) == 0 && w.isOver() {
		e.ends++
		w.checkEnd()
		e.check(w)
		return
	}
	if len(actions) == 0 {
		if e.faults == 0 && !strings.ContainsRune(e.agents, storing) {
			w.failf("a history without faults needs a timeout")
		}
		actions = []action{{kind: doWait}}
	}
	firstFault := len(actions)
	if faults > 0 {
		actions = append(actions, slices.DeleteFunc(w.faults(), func(a action) bool { return e.only != nil && !slices.Contains(e.only, a.kind) })...)
	}
	for i, a := range actions {
		next := w
		if i < len(actions)-1 {
			next = e.copier.world(w)
		}
		e.steps++
		e.history = append(e.history, a)
		next.do(a)
		if i < firstFault {
			e.visit(next, faults)
		} else {
			e.visit(next, faults-1)
		}
		e.history = e.history[:len(e.history)-1]
	}
}

func (e *explorer) check(w *world) {
	if w.violation != "" {
		e.t.Fatalf("%s, after:\n%s", w.violation, formatHistory(e.history))
	}
}

// formatHistory lists the actions, with each series of waits as one.
func formatHistory(history []action) string {
	var text strings.Builder
	for _, a := range slices.CompactFunc(slices.Clone(history), func(a, b action) bool { return a == b && a.kind == doWait }) {
		fmt.Fprintln(&text, a)
	}
	return text.String()
}
