// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Note describes a request and its caller for the audit log. The leader creates it.
type Note struct {
	// Identity is the caller's name, or empty. Proof is the authentication method.
	Identity, Proof string
	// Address is the caller's address without the port. It is empty for the cluster's own actions.
	// Instance is the instance name that the caller reported.
	Address, Instance string
	// Node is the node that recorded the request for the audit log.
	Node string
	// Action names the requested operation in a few words.
	Action string
	// Subject names the agent or other object that the action concerns. It may name only a
	// namespace, and is zero if the action concerns the cluster.
	Subject hawser.AgentID
	// Versions lists the versions that the action concerns. If the command removed versions, the
	// machine replaces the list with the removed versions.
	Versions []Range
	// Detail is additional text, which may come from users.
	Detail string
	// Code is the error code of a rejected call, or 0. For a command, the machine sets it. Count is
	// the number of similar calls that this audit note represents; 0 means one.
	Code  hawser.Code
	Count uint64
	// Aside stores the entry in the audit log's secondary queue, so that it cannot evict entries
	// about changes. That queue holds rejected calls, reads, and removals by retention.
	Aside bool
}

// Range is the inclusive range of versions [First, Last].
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

// Noted is implemented by commands that describe themselves for the audit log.
type Noted interface {
	// Note returns the action, its subject and details, or nil if the command is not audited.
	Note() *Note
}

// WithReason returns the detail text for an audit entry: what, followed by the caller's reason if
// there is one.
func WithReason(what, reason string) string {
	if reason == "" {
		return what
	}
	return what + ": " + reason
}

// Entry is an entry of the audit log: the [Note] that describes a request, together with the
// request's outcome.
type Entry struct {
	Note
	header
	// Number is the version that the command created, or 0.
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
