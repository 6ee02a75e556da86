// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"slices"
	"strings"
)

// AddressBook maps members to their peer addresses. It is stored in the node's [State], so that a
// restarted node finds the other members without gossip.
type AddressBook struct {
	store Store
}

// NewAddressBook returns the address book that is kept in store.
func NewAddressBook(store Store) *AddressBook { return &AddressBook{store: store} }

// Resolve returns the peer address of the node id, and whether it is known.
func (b *AddressBook) Resolve(id string) (string, bool) {
	for _, a := range b.store.State().Book {
		if a.ID == id {
			return a.Peer, true
		}
	}
	return "", false
}

// Addresses returns all known addresses, sorted by ID.
func (b *AddressBook) Addresses() []Address { return b.store.State().Book }

// IDs returns the sorted IDs of all known nodes.
func (b *AddressBook) IDs() (ids []string) {
	for _, a := range b.Addresses() {
		ids = append(ids, a.ID)
	}
	return ids
}

// Learn records addresses from promises, Join responses or gossip. A later address replaces an
// earlier one with the same ID. Learn ignores invalid IDs and addresses, and ignores new IDs when
// the book is full. It writes and syncs the book only if something changed, and returns any error
// of the store.
func (b *AddressBook) Learn(known ...Address) error {
	known = slices.Clone(known)
	for i := range known {
		if canonical, err := CanonicalAddress(known[i].Peer); err == nil {
			known[i].Peer = canonical
		}
	}
	known = slices.DeleteFunc(known, func(a Address) bool { return CheckAddress(a) != nil })
	if len(known) == 0 {
		return nil
	}
	return b.store.Update(func(s *State) error { s.Learn(known...); return nil })
}

// Retain drops the addresses of all nodes except ids, but only if the address book is more than
// half full. Until then, old entries are harmless.
func (b *AddressBook) Retain(ids []string) error {
	return b.store.Update(func(s *State) error {
		if len(s.Book) > maxBook/2 {
			s.Book = slices.DeleteFunc(s.Book, func(a Address) bool { return !slices.Contains(ids, a.ID) })
		}
		return nil
	})
}

// Learn adds addresses to the address book, or updates them. The addresses must be valid.
func (s *State) Learn(known ...Address) {
	for _, a := range known {
		at, found := slices.BinarySearchFunc(s.Book, a.ID, func(e Address, id string) int { return strings.Compare(e.ID, id) })
		switch {
		case found:
			s.Book[at] = a
		case len(s.Book) < maxBook:
			s.Book = slices.Insert(s.Book, at, a)
		}
	}
}
