// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"fmt"
	"reflect"
	"testing"
)

// memStore is an in-memory Store that counts the updates that change the state.
type memStore struct {
	state  State
	writes int
}

func (m *memStore) State() State { return m.state.Clone() }

func (m *memStore) Update(change func(*State) error) error {
	next := m.state.Clone()
	if err := change(&next); err != nil {
		return err
	}
	if !reflect.DeepEqual(next, m.state) {
		m.state = next
		m.writes++
	}
	return next.Validate()
}

// The address book is written only after a change, accepts only valid entries, is bounded, and
// frees space by dropping non-members.
func TestAddressBook(t *testing.T) {
	const n2, n3 = "n2-00000002", "n3-00000003"
	store := &memStore{state: NewState("n1-00000001")}
	b := NewAddressBook(store)
	given := []Address{{n2, "B:01"}, {"x", "b:1"}, {n3, "0.0.0.0:1"}}
	must(t, b.Learn(given...))
	if given[0].Peer != "B:01" {
		t.Error("the caller's slice was changed")
	}
	must(t, b.Learn(Address{n2, "b:1"}))
	must(t, b.Learn())
	must(t, b.Learn(Address{"bad", "bad"}))
	if addr, ok := b.Resolve(n2); !ok || addr != "b:1" || store.writes != 1 {
		t.Fatalf("%q, %v, %d writes", addr, ok, store.writes)
	}
	if _, ok := b.Resolve(n3); ok || len(b.Addresses()) != 1 {
		t.Fatal(b.Addresses())
	}
	must(t, b.Learn(Address{n2, "b:2"}))
	if addr, _ := b.Resolve(n2); addr != "b:2" || store.writes != 2 {
		t.Fatal(addr, store.writes)
	}
	for i := range 2 * maxBook {
		must(t, b.Learn(Address{fmt.Sprintf("x-%08x", i), "x:1"}))
	}
	if n := len(b.Addresses()); n != maxBook {
		t.Fatalf("%d entries", n)
	}
	must(t, b.Learn(Address{n2, "b:3"})) // a full book still updates a known ID
	must(t, b.Retain([]string{n2, n3}))
	if addr, _ := b.Resolve(n2); addr != "b:3" || len(b.Addresses()) != 1 {
		t.Fatal(b.Addresses())
	}
	writes := store.writes
	must(t, b.Retain(nil))
	if len(b.Addresses()) != 1 || store.writes != writes {
		t.Fatal("a book with room was pruned")
	}
}
