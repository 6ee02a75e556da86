// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import "github.com/hawserdb/hawser/fsm/table"

// Mark is the replica digest of one replica after one entry.
//
// The digest after a command entry is a hash of the digest before, the entry
// with its index and term, and everything that applying it wrote. So replicas
// with the same digest have applied the same entries to the same effect, since
// the beginning of the log, and replicas that once differed differ for ever. A
// state that is fetched from another replica brings its digest along, and with it
// that replica's past: the bytes themselves are not in it, nor are configurations
// and results. It is made to find defects and altered memory or disks, not
// forgeries.
type Mark struct {
	Index  uint64
	Digest uint64
}

// Fields implements [table.Record].
func (m *Mark) Fields(f *table.Fields) {
	f.Uint(&m.Index)
	f.Fixed64(&m.Digest)
}

// Marks are what a machine keeps of its past. They are stored with its [Meta] and
// change together with it.
type Marks struct {
	// Applied is of the last command entry, Audited of the last one with an Audit.
	Applied, Audited Mark
}

// Audit states the leader's replica digest after an entry of an earlier Audit. The machine only
// notes its own digest at this one, for the next: whoever takes what was applied compares (see
// package audit).
type Audit struct {
	Mark Mark
}

// Fields implements [table.Record].
func (a *Audit) Fields(f *table.Fields) { a.Mark.Fields(f) }

// Traits implements [Treated].
func (a *Audit) Traits() table.Traits { return table.Traits{DuringImport: true} }

// Apply has the digest of this entry noted. It is not visible to users, so
// there is no new revision.
func (a *Audit) Apply(tx *table.Tx) (table.Result, error) {
	tx.Audited = true
	return tx.Result(), nil
}
