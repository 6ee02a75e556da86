// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package graft

import (
	"encoding/json"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

type item struct {
	Name string
	Tags map[string]string
}

type embedded struct {
	Notes   map[string]string `json:",omitempty"`
	Count   int
	session string
}

type state struct {
	embedded

	Items   []item
	ByKey   map[int]*item
	Inline  item
	Any     map[string]any
	Big     *big.Int
	At      time.Time
	Handler func() string `json:"-"`
	index   map[string]*item
	recent  struct{ item any }
}

func newState() *state {
	return &state{
		Notes: map[string]string{}, session: "open",
		Items:   []item{{"a", map[string]string{}}, {"b", map[string]string{}}},
		ByKey:   map[int]*item{1: {Name: "one"}, 2: {Name: "two"}},
		Inline:  item{"inline", map[string]string{}},
		Any:     map[string]any{"n": 1, "typed": &item{}, "list": []any{map[string]any{"n": 2}}},
		Big:     big.NewInt(1),
		At:      time.Now(),
		Handler: func() string { return "handled" },
	}
}

func encode(t *testing.T, s any) string {
	t.Helper()
	data, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func clone[S any](t *testing.T, s *S) *S {
	t.Helper()
	c := new(S)
	if err := json.Unmarshal([]byte(encode(t, s)), c); err != nil {
		t.Fatal(err)
	}
	return c
}

// commit changes s as a transaction during a wait does.
func commit[S any](t *testing.T, o *Overlap, s *S, prepare func(*S)) {
	t.Helper()
	before := encode(t, s)
	next := clone(t, s)
	origins := Trace(s, clone(t, s), next)
	prepare(next)
	want := encode(t, next)
	origins.Keep(next)
	if got := encode(t, next); got != want {
		t.Fatalf("the commit has become %s, want %s", got, want)
	}
	if got := encode(t, s); got != before {
		t.Fatalf("the step's state has become %s, want %s", got, before)
	}
	o.Commit("t", s, next)
	o.Resume(s, next)
	*s = *next
}

// Claim: for the shapes that only Go has, a write to an old part is either saved or reported.
func TestKeep_SavesOrReports(t *testing.T) {
	const mark = "MARK"
	count := func(s *state) { s.Count++ }
	grow := func(s *state) { s.Items = append(s.Items, item{}) }
	for name, each := range map[string]struct {
		prepare, write func(*state)
		lost           string
	}{
		"a slice of values":       {count, func(s *state) { s.Items[0].Name = mark }, ""},
		"a slice that grows":      {grow, func(s *state) { s.Items[0].Name = mark }, "/Items"},
		"a map in such a slice":   {grow, func(s *state) { s.Items[0].Tags["x"] = mark }, ""},
		"an omitted empty map":    {count, func(s *state) { s.Notes["x"] = mark }, ""},
		"a map in a changed item": {func(s *state) { s.Inline.Name = "x" }, func(s *state) { s.Inline.Tags["x"] = mark }, ""},
		"a map in another item": {
			func(s *state) { s.Inline = item{"other", map[string]string{}} }, func(s *state) { s.Inline.Tags["x"] = mark }, "/Inline/Tags",
		},
		"a pointer in an interface": {func(s *state) { s.Any["n"] = 5 }, func(s *state) {
			typed, _ := s.Any["typed"].(*item)
			typed.Name = mark
		}, ""},
		"a deep copy by Prepare": {func(s *state) {
			*s = *clone(t, s)
			s.ByKey[2].Name = "x"
		}, func(s *state) { s.ByKey[1].Name = mark }, ""},
		"an index that Prepare builds": {
			func(s *state) { s.index = map[string]*item{"one": s.ByKey[1]} }, func(s *state) { s.ByKey[1].Name = mark }, "/ByKey/1",
		},
		"an index inside a struct": {
			func(s *state) { s.recent.item = s.ByKey[1] }, func(s *state) { s.ByKey[1].Name = mark }, "/ByKey/1",
		},
		"a type that encodes itself": {func(s *state) { s.Big.SetInt64(2) }, func(s *state) { s.Big.SetInt64(3) }, "/Big"},
	} {
		t.Run(name, func(t *testing.T) {
			var o Overlap
			s := newState()
			held := *s
			commit(t, &o, s, each.prepare)
			if got := o.LostWrites(s); got != nil {
				t.Errorf("got %v before any write", got)
			}
			each.write(&held)
			var want []Conflict
			if each.lost != "" {
				want = []Conflict{{each.lost, "t"}}
			}
			if got := o.LostWrites(s); !slices.Equal(got, want) {
				t.Errorf("got the lost writes %v, want %v", got, want)
			}
			if got := encode(t, s); strings.Contains(got, mark) != (want == nil) {
				t.Errorf("got the state %s, want the mark: %t", got, want == nil)
			}
			if s.Handler == nil || s.session == "" {
				t.Error("a field that JSON omits is gone")
			}
		})
	}
}

// Claim: a moved record and an equal new one in its place remain two records.
func TestKeep_SeparatesEqualRecords(t *testing.T) {
	s := newState()
	held := s.ByKey[1]
	commit(t, &Overlap{}, s, func(s *state) {
		s.ByKey[3] = s.ByKey[1]
		s.ByKey[1] = &item{Name: "one"}
	})
	if s.ByKey[3] != held || s.ByKey[1] == held {
		t.Errorf("got the records %v, want the held %p only at key 3", s.ByKey, held)
	}
}

// Claim: an index that the step has built does not lead to replaced records after a commit.
func TestKeep_DropsAnIndex(t *testing.T) {
	s := newState()
	s.index = map[string]*item{"one": s.ByKey[1]}
	commit(t, &Overlap{}, s, func(s *state) { s.ByKey[1].Name = "changed" })
	if s.index != nil {
		t.Errorf("got the index %v, want nil", s.index)
	}
}

// Claim: Keep does not write to a map that Prepare has stored. The race detector checks that.
func TestKeep_LeavesASharedMap(t *testing.T) {
	shared := map[string]any{"plan": "gold"}
	read := make(chan any)
	go func() { read <- shared["plan"] }()
	commit(t, &Overlap{}, newState(), func(s *state) { s.Any = shared })
	if got := <-read; got != "gold" {
		t.Errorf("got %v, want gold", got)
	}
}

// Claim: a step that loops keeps a bounded record, which includes the references from its start.
func TestOverlap_IsBounded(t *testing.T) {
	var o Overlap
	s := newState()
	first := s.ByKey[1]
	for i := range 3 * maxWaits {
		commit(t, &o, s, func(s *state) { s.ByKey[1].Name = strconv.Itoa(i) })
	}
	if len(o.waits) > maxWaits {
		t.Errorf("%d waits are recorded, want at most %d", len(o.waits), maxWaits)
	}
	first.Name = "lost"
	if got := o.LostWrites(s); len(got) != 1 {
		t.Errorf("got the lost writes %v, want one", got)
	}
}
