// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Note says who asks for what. The node that leads makes it.
type Note struct {
	// Identity is the name of the caller, empty without one, and Proof how it was proved.
	Identity, Proof string
	// Address is where the call came from, without a port. It is empty for what the
	// cluster does by itself. Instance is what the caller calls itself.
	Address, Instance string
	// Node is the node that took down the note.
	Node string
	// Action says in a few words what was asked for.
	Action string
	// Subject is an agent or another name, or only a namespace; zero for the cluster.
	Subject hawser.AgentID
	// Versions are those that the action concerns. The machine puts those that it has
	// removed.
	Versions []Range
	// Detail is more text, also of users.
	Detail string
	// Code is why a call was refused, 0 for one that was not. Of a command the machine
	// sets it. Count is how many alike it stands for, 0 for one.
	Code  hawser.Code
	Count uint64
	// Aside has the entry stand on the second shelf.
	Aside bool
}

// Range is the versions First to Last.
type Range struct{ First, Last uint64 }

// Fields implements [table.Record].
func (n *Note) Fields(f *table.Fields) {
	f.String(&n.Identity, &n.Proof, &n.Address, &n.Instance, &n.Node, &n.Action)
	f.Agent(&n.Subject)
	for i := range table.Items(f, 2, &n.Versions) {
		f.Uint(&n.Versions[i].First, &n.Versions[i].Last)
	}
	f.String(&n.Detail)
	code := uint32(n.Code)
	f.Uint32(&code)
	f.Check(code <= 0xffff)
	n.Code = hawser.Code(code)
	f.Uint(&n.Count)
	f.Bool(&n.Aside)
}

// Noted is a command that says itself what the trail has to tell of it.
type Noted interface {
	// Note returns the action, its subject and details, or nil if the trail does not record it.
	Note() *Note
}

// Because returns the detail of a note with the reason that somebody gave, if any.
func Because(what, reason string) string {
	if reason == "" {
		return what
	}
	return what + ": " + reason
}

// Entry is a note with what became of it.
type Entry struct {
	Note
	stamp
	// Number is the version that the command has made, 0 for none.
	Number uint64
}

// Fields implements [table.Record].
func (e *Entry) Fields(f *table.Fields) {
	e.fields(f)
	f.Uint(&e.Number)
	e.Note.Fields(f)
}

// concerns reports whether an entry is about a version.
func (e *Entry) concerns(version uint64) bool {
	for _, r := range e.Versions {
		if r.First <= version && version <= r.Last {
			return true
		}
	}
	return e.Number == version
}
