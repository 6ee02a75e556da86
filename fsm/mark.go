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
	// Applied is of the last command entry, Checked of the last one with a CheckDigest.
	Applied, Checked Mark
}

// CheckDigest states the leader's replica digest after the entry of an earlier CheckDigest. The machine
// only notes its own digest at this entry, for the next check. Package cluster/digest compares the two.
type CheckDigest struct {
	Mark Mark
}

// Fields implements [table.Record].
func (c *CheckDigest) Fields(f *table.Fields) { c.Mark.Fields(f) }

// Traits implements [Treated].
func (c *CheckDigest) Traits() table.Traits { return table.Traits{DuringImport: true} }

// Apply has the digest of this entry noted. It is not visible to users, so
// there is no new revision.
func (c *CheckDigest) Apply(tx *table.Tx) (table.Result, error) {
	tx.ChecksDigest = true
	return tx.Result(), nil
}
