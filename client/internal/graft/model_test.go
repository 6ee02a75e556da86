// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package graft

import (
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
)

type record struct {
	Amount int
	Tags   map[string]int
}

// cache holds the data that a program derives from a shop on first use.
type cache struct{ index []*record }

// shop is a generated state. Its records have few values, so many are equal.
type shop struct {
	cache

	Credits   int
	Current   *record
	Queue     []*record
	ByKey     map[int]*record
	Rows      []record
	Plan      map[string]any
	positions map[int]int // of each amount in Queue; only Prepare builds it
	session   string      // only the step sets it
}

// pointers returns the records outside Rows, in a fixed order.
func (s *shop) pointers() []*record {
	return append([]*record{s.Current, s.ByKey[0], s.ByKey[1]}, s.Queue...)
}

func (s *shop) records() []*record {
	all := s.pointers()
	for i := range s.Rows {
		all = append(all, &s.Rows[i])
	}
	return all
}

func (s *shop) buildCache() {
	if s.index == nil {
		s.index = s.records()
	}
}

func (s *shop) buildPositions() {
	s.positions = map[int]int{}
	for i, r := range s.Queue {
		s.positions[r.Amount] = i
	}
}

// finishStep makes a stale index, or two records that share memory, visible in the stored state.
func (s *shop) finishStep() {
	s.buildCache()
	s.Credits += s.positions[1]
	for i, r := range s.index {
		r.Amount += 10 * i
		r.Tags["place"] = i
	}
}

// generator draws shops and transactions.
type generator struct {
	*rand.Rand

	// shared holds the values that Prepare has stored, and that the rest of the program also uses.
	shared []any
}

func newGenerator(seed, stream uint64) *generator {
	return &generator{Rand: rand.New(rand.NewPCG(seed, stream))}
}

func (g *generator) record() *record { return &record{g.IntN(2), map[string]int{}} }

func (g *generator) shop() *shop {
	return &shop{
		Current: g.record(),
		Queue:   []*record{g.record(), g.record()},
		ByKey:   map[int]*record{0: g.record(), 1: g.record()},
		Rows:    []record{*g.record(), *g.record()},
		Plan:    map[string]any{"models": []any{"small"}, "limits": map[string]any{"isPaid": g.IntN(2) == 0}},
	}
}

// exchange puts r into a random place of s, and returns the record that it displaces.
func (g *generator) exchange(s *shop, r *record) (old *record) {
	switch i := g.IntN(2); g.IntN(5) {
	case 0:
		old = s.Current
		s.Current = r
	case 1:
		old = s.ByKey[i]
		s.ByKey[i] = r
	case 2:
		old = s.Queue[i]
		s.Queue[i] = r
	case 3:
		old = s.Queue[0]
		s.Queue = append(s.Queue[1:], r)
	default:
		old = new(s.Rows[0])
		s.Rows = append(s.Rows[1:], *r)
	}
	return old
}

func share[T any](g *generator, value T) T {
	g.shared = append(g.shared, value)
	return value
}

// prepare changes s as a transaction does.
func (g *generator) prepare(s *shop) {
	changes := []func(){
		func() { s.Credits++ },
		func() { s.records()[g.IntN(len(s.records()))].Amount++ },
		func() { g.exchange(s, g.record()) },
		func() { g.exchange(s, g.exchange(s, g.record())) },
		func() { s.Queue = append(s.Queue, g.exchange(s, g.record())) },
		func() { slices.Reverse(s.Queue) },
		func() { slices.Reverse(s.Rows) },
		func() { s.ByKey = maps.Clone(s.ByKey) },
	}
	for range g.IntN(4) {
		changes[g.IntN(len(changes))]()
	}
	endings := []func(){
		func() { s.ByKey = share(g, g.shop().ByKey) },
		func() { s.Queue = share(g, g.shop().Queue) },
		func() { s.Rows = share(g, g.shop().Rows) },
		func() { s.Plan = share(g, g.shop().Plan) },
		s.buildCache,
		s.buildPositions,
	}
	for _, end := range endings {
		if g.IntN(8) == 0 {
			end()
		}
	}
}

// Claim: after a random commit, a step computes the same state as it would from a decoded copy. Its
// references to unchanged parts stay valid, other writes are reported, and shared values stay untouched.
func TestKeep_Model(t *testing.T) {
	seed := testutil.Seed(t)
	for stream := range uint64(500) {
		checkResult(t, seed, stream)
		checkReferences(t, newGenerator(seed, stream))
		if t.Failed() {
			t.Fatalf("case %d has failed", stream)
		}
	}
}

func checkResult(t *testing.T, seed, stream uint64) {
	t.Helper()
	g := newGenerator(seed, stream)
	plain := g.shop()
	g.prepare(plain)
	plain.finishStep()

	g = newGenerator(seed, stream)
	s := g.shop()
	s.buildCache()
	s.session = "open"
	var shared parts
	var reader sync.WaitGroup
	commit(t, &Overlap{}, s, func(next *shop) {
		g.prepare(next)
		shared = partsOf(&g.shared)
		reader.Go(func() { leavesOf(g.shared) }) // the race detector also finds a write of an equal value
	})
	reader.Wait()
	if s.session == "" {
		t.Error("a field that JSON omits is gone")
	}
	for id, p := range partsOf(&g.shared) {
		if shared[id].path != p.path {
			t.Errorf("the shared value has a new part at %s", p.path)
		}
	}
	s.finishStep()
	if got, want := encode(t, s), encode(t, plain); got != want {
		t.Errorf("the step has computed\n%s, want\n%s", got, want)
	}
}

func checkReferences(t *testing.T, g *generator) {
	t.Helper()
	s := g.shop()
	place := g.IntN(len(s.records()))
	held := s.records()[place]
	tags := held.Tags
	var o Overlap
	var keepsRecord, keepsTags bool
	commit(t, &o, s, func(next *shop) {
		twin := next.records()[place]
		twinTags := reflect.ValueOf(twin.Tags).Pointer()
		g.prepare(next)
		if next.index != nil { // the index needs the copy's records
			return
		}
		keepsRecord = slices.Contains(next.pointers(), twin) && twin.Amount == held.Amount
		keepsTags = slices.ContainsFunc(next.records(), func(r *record) bool { return reflect.ValueOf(r.Tags).Pointer() == twinTags })
	})
	const mark = 777
	isValid := keepsRecord
	if g.IntN(2) == 0 {
		held.Amount = mark
	} else {
		tags["mark"] = mark
		isValid = keepsTags
	}
	saved := strings.Count(encode(t, s), strconv.Itoa(mark))
	lost := o.LostWrites(s)
	if saved+len(lost) != 1 {
		t.Errorf("a write is saved %d times and reported as %v, want either once", saved, lost)
	}
	if isValid && saved == 0 {
		t.Errorf("a write to an unchanged part is lost: %v", lost)
	}
}
