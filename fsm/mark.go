// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import "github.com/hawserdb/hawser/fsm/table"

// Mark is the replica digest of one replica after one entry.
//
// The digest after a command entry is a hash of the previous digest, the entry with its index and
// term, and all writes that the entry caused. Replicas with the same digest have therefore applied
// the same entries with the same effect since the start of the log, and digests that diverge once
// never match again. A state fetched from another replica includes that replica's digest, and so
// inherits its history. The digest does not cover data at rest, configurations or results. It
// detects bugs and corrupt memory or disks, not deliberate tampering.
type Mark struct {
	Index  uint64
	Digest uint64
}

// Fields implements [table.Record].
func (m *Mark) Fields(f *table.Fields) {
	f.Uint(&m.Index)
	f.Fixed64(&m.Digest)
}

// Marks holds the replica digests that a machine keeps. They are stored and updated atomically with
// its [Meta].
type Marks struct {
	// Applied is the digest after the last command entry. Checked is the digest after the last
	// entry with a CheckDigest.
	Applied, Checked Mark
}

// CheckDigest carries the leader's replica digest at the entry of an earlier CheckDigest. The
// machine only records its own digest at this entry, for the next check. Package cluster/digest
// compares the digests.
type CheckDigest struct {
	Mark Mark
}

// Fields implements [table.Record].
func (c *CheckDigest) Fields(f *table.Fields) { c.Mark.Fields(f) }

// Traits implements [Treated].
func (c *CheckDigest) Traits() table.Traits { return table.Traits{DuringImport: true} }

// Apply makes the machine record the digest of this entry. That is not visible to users, so the
// revision does not change.
func (c *CheckDigest) Apply(tx *table.Tx) (table.Result, error) {
	tx.ChecksDigest = true
	return tx.Result(), nil
}
