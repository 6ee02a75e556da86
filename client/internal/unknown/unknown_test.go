// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package unknown_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/hawserdb/hawser/client/internal/unknown"
	"github.com/hawserdb/hawser/internal/testutil"
)

// item is an object of the old build, and notedItem the same object in the new build.
type (
	item      struct{ ID, N int }
	notedItem struct {
		ID, N int
		Note  string `json:",omitempty"`
	}
)

type order[T any] struct {
	Main     T
	Values   []T          `json:",omitempty"`
	Pointers []*T         `json:",omitempty"`
	Named    map[string]T `json:",omitempty"`
}

func encode(t *testing.T, v any) []byte {
	t.Helper()
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// step decodes stored, changes the state, and returns the bytes that a save would write.
func step[S any](t *testing.T, stored []byte, change func(*S)) ([]byte, error) {
	t.Helper()
	state, fields, err := unknown.Decode[S](stored)
	if err != nil {
		return nil, err
	}
	change(state)
	return fields.Add(encode(t, state), state)
}

// safeEdits is the number of kinds of edit that are never ambiguous alone.
const safeEdits = 8

// edit makes one kind of change. Each list must have an item.
func edit[T any](o *order[T], kind int, fresh T, increment func(*T)) {
	[]func(){
		func() { increment(o.Pointers[0]) },
		func() { slices.Reverse(o.Values) },
		func() { slices.Reverse(o.Pointers) },
		func() { o.Values = slices.Delete(o.Values, 0, 1) },
		func() { o.Pointers = o.Pointers[1:] },
		func() { o.Values = slices.Insert(o.Values, 0, fresh) },
		func() { o.Pointers = append(o.Pointers, &fresh) },
		func() { o.Values, o.Pointers = append(o.Values, *o.Pointers[0]), o.Pointers[1:] },
		func() { o.Main, o.Values[0] = o.Values[0], o.Main },
		func() { increment(&o.Values[0]) },
		func() { o.Pointers[0] = &fresh },
		func() { increment(&o.Main) },
		func() { v := o.Named["a"]; increment(&v); o.Named["a"] = v },
		func() { o.Main = fresh },
		func() { o.Named["a"] = fresh },
	}[kind]()
}

// Claim: each step of up to three edits saves the same state in the old build as in the new build, or
// fails as ambiguous.
func TestFields_EqualTheNewBuild(t *testing.T) {
	testutil.Medium(t)
	for steps := [][]int{nil}; len(steps) > 0; steps = steps[1:] {
		compareBuilds(t, steps[0], func(int) bool { return true })
		compareBuilds(t, steps[0], func(id int) bool { return id == 1 })
		compareBuilds(t, steps[0], func(id int) bool { return id%2 == 0 })
		for kind := 0; kind < safeEdits+7 && len(steps[0]) < 3; kind++ {
			steps = append(steps, append(slices.Clone(steps[0]), kind))
		}
	}
}

func compareBuilds(t *testing.T, kinds []int, hasNote func(id int) bool) {
	t.Helper()
	id := 0
	next := func() notedItem {
		if id++; hasNote(id) {
			return notedItem{ID: id, Note: fmt.Sprint("note ", id)}
		}
		return notedItem{ID: id}
	}
	want := order[notedItem]{Main: next(), Named: map[string]notedItem{"a": next(), "b": next()}}
	for range 4 {
		want.Values, want.Pointers = append(want.Values, next()), append(want.Pointers, new(next()))
	}
	saved, err := step(t, encode(t, want), func(o *order[item]) {
		for i, kind := range kinds {
			edit(o, kind, item{ID: 100 + i}, func(v *item) { v.N++ })
			edit(&want, kind, notedItem{ID: 100 + i}, func(v *notedItem) { v.N++ })
		}
	})
	if _, ok := errors.AsType[*unknown.AmbiguousError](err); ok && (len(kinds) > 1 || kinds[0] >= safeEdits) {
		return
	}
	var got order[notedItem]
	if err != nil || json.Unmarshal(saved, &got) != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("edits %v: %v\n got %s\nwant %s", kinds, err, saved, encode(t, want))
	}
}

// Claim: a field never follows a value into a variable that may hold another record, and never stays behind
// in one. It is kept while other records change.
func TestFields_OtherRecord(t *testing.T) {
	type invoice struct {
		Number int
		Line   item
	}
	type other struct{ ID, N int }
	type shop struct {
		Open     invoice
		Accounts map[string]item
		Pointers map[string]*item
		Other    *other
		Current  item
		Closed   []item
		Queue    []*item
	}
	const (
		nested   = `{"Open":{"Number":17,"Line":{"Coupon":"x"}}}`
		accounts = `{"Accounts":{"a":{"N":1,"Coupon":"x"},"b":{"N":2}}}`
		current  = `{"Current":{"N":1,"Coupon":"x"}}`
		queue    = `{"Queue":[{"N":1,"Coupon":"x"},{"N":2}]}`
		pointers = `{"Pointers":{"a":{"N":1,"Coupon":"x"},"b":{"N":2}}}`
	)
	for name, c := range map[string]struct {
		stored string
		change func(*shop)
		isKept bool
	}{
		"an equal part of the next record":  {nested, func(s *shop) { s.Open = invoice{Number: 18} }, false},
		"a transfer that looks like a swap": {accounts, func(s *shop) { s.Accounts["a"], s.Accounts["b"] = item{N: 2}, item{N: 1} }, false},
		"the same with new pointers":        {pointers, func(s *shop) { s.Pointers["a"], s.Pointers["b"] = &item{N: 2}, &item{N: 1} }, false},
		"a change that looks like a move":   {accounts, func(s *shop) { s.Accounts = map[string]item{"b": {N: 1}} }, false},
		"an equal value of another type":    {accounts, func(s *shop) { s.Other = &other{N: 1}; delete(s.Accounts, "a") }, false},
		"an equal next record":              {current, func(s *shop) { s.Closed, s.Current = []item{s.Current}, item{N: 1} }, false},
		"an equal new item":                 {queue, func(s *shop) { s.Queue = append(s.Queue[1:], &item{N: 1}) }, false},
		"another new record":                {current, func(s *shop) { s.Closed = []item{{N: 2}} }, true},
		"a copied list":                     {queue, func(s *shop) { s.Queue = []*item{new(*s.Queue[1]), new(*s.Queue[0])} }, true},
		"another entry":                     {accounts, func(s *shop) { s.Accounts["b"], s.Accounts["c"] = item{N: 3}, item{N: 4} }, true},
		"a new key":                         {accounts, func(s *shop) { s.Accounts["c"] = s.Accounts["a"]; delete(s.Accounts, "a") }, true},
		"swapped pointers":                  {pointers, func(s *shop) { s.Pointers["a"], s.Pointers["b"] = s.Pointers["b"], s.Pointers["a"] }, true},
	} {
		saved, err := step(t, []byte(c.stored), c.change)
		_, isAmbiguous := errors.AsType[*unknown.AmbiguousError](err)
		if isAmbiguous == c.isKept || bytes.Contains(saved, []byte(`"N":1,"Coupon"`)) != c.isKept {
			t.Errorf("%s: got %s and %v, want the field kept: %t", name, saved, err, c.isKept)
		}
	}
}

// Claim: a known field that a step has cleared stays cleared, and an unknown value keeps its text.
func TestFields_ClearedField(t *testing.T) {
	saved, err := step(t, []byte(`{"note":"x","Big":12345678901234567891}`), func(v *notedItem) { v.Note = "" })
	if want := `{"ID":0,"N":0,"Big":12345678901234567891}`; err != nil || string(saved) != want {
		t.Errorf("got %s, %v; want %s", saved, err, want)
	}
}

// cents reads the former field "n", which held whole dollars.
type cents struct{ N int }

func (c *cents) UnmarshalJSON(data []byte) error {
	var members map[string]int
	err := json.Unmarshal(data, &members)
	c.N = members["N"] + 100*members["n"]
	return err
}

// Claim: an untagged field keeps its stored spelling, also in new records of its type. A tag, a map's key and a
// name that a decoder distinguishes keep their own.
func TestFields_Spelling(t *testing.T) {
	type wallet struct {
		Credits int             `json:",omitempty"`
		Owner   string          `json:"Owner,omitempty"`
		Items   []item          `json:",omitempty"`
		Named   map[string]item `json:",omitempty"`
	}
	addItem := func(w *wallet) { w.Items = append(w.Items, item{ID: 2}); w.Items[0].N++ }
	for _, c := range []struct {
		stored string
		change func(*wallet)
		want   string
	}{
		{`{ "credits" : 100 }`, func(w *wallet) { w.Credits-- }, `{"credits":99}`},
		{`{"credits":0}`, func(w *wallet) { w.Credits++ }, `{"credits":1}`},
		{`{"credits":100,"coupon":"x"}`, func(w *wallet) { w.Credits-- }, `{"credits":99,"coupon":"x"}`},
		{`{"items":[{"id":1,"n":1}]}`, addItem, `{"items":[{"id":1,"n":2},{"id":2,"n":0}]}`},
		{`{"Items":[{"ID":1,"N":1}]}`, addItem, `{"Items":[{"ID":1,"N":2},{"ID":2,"N":0}]}`},
		{`{"owner":"ann"}`, func(*wallet) {}, `{"Owner":"ann"}`},
		{`{"Named":{"n":{"n":1}}}`, func(w *wallet) { w.Named["N"] = item{} }, `{"Named":{"N":{"ID":0,"n":0},"n":{"ID":0,"n":1}}}`},
	} {
		if saved, err := step(t, []byte(c.stored), c.change); err != nil || string(saved) != c.want {
			t.Errorf("%s: got %s, %v; want %s", c.stored, saved, err, c.want)
		}
	}
	if saved, err := step(t, []byte(`{"n":3}`), func(*cents) {}); err != nil || string(saved) != `{"N":300}` {
		t.Errorf("got %s, %v; want 300 cents", saved, err)
	}
	if _, fields, err := unknown.Decode[wallet]([]byte(`{"credits":1}`)); err != nil || fields.HasUnknown() {
		t.Errorf("another spelling counts as an unknown field, or fails: %v", err)
	}
}

// Claim: Decode accepts the same texts as package json. A save without changes keeps the state,
// and a second save changes no byte.
func FuzzDecode(f *testing.F) {
	f.Add([]byte(`{"Main":{"ID":1,"x":[{}]},"values":[{"y":1},{"y":2}],"Pointers":[null,{"n":2,"z":null}],"Named":{"a.b":{"":1}},"w":"é"}`))
	f.Add([]byte(` {"Main": null, "x": 1, "x": { "y" : 2 }} `))
	f.Fuzz(func(t *testing.T, stored []byte) {
		var want, got order[item]
		saved, err := step(t, stored, func(*order[item]) {})
		if _, ok := errors.AsType[*unknown.AmbiguousError](err); ok {
			return
		}
		if wantErr := json.Unmarshal(stored, &want); (err == nil) != (wantErr == nil) {
			t.Fatalf("got the error %v, want %v", err, wantErr)
		}
		if err != nil {
			return
		}
		if json.Unmarshal(saved, &got) != nil || !slices.Equal(encode(t, got), encode(t, want)) {
			t.Fatalf("saved %s", saved)
		}
		if again, err := step(t, saved, func(*order[item]) {}); err != nil || !slices.Equal(again, saved) {
			t.Fatalf("saved %s, and then %s: %v", saved, again, err)
		}
	})
}
