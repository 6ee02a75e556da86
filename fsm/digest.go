// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// digestStep is the number of keys hashed between checks of the context.
const digestStep = 1000

// Digest returns a hash of the whole state, excluding its position in the Raft log (index, term and
// configuration) and the change log. Replicas that applied the same commands have the same digest.
// It reads the entire store.
func (m *Machine) Digest(ctx context.Context) (hawser.Hash, error) {
	v, err := m.View()
	if err != nil {
		return hawser.Hash{}, err
	}
	sum, err := v.Digest(ctx)
	return sum, errors.Join(err, v.Close())
}

// Digest is like [Machine.Digest] for the view's state.
func (v *View) Digest(ctx context.Context) (hawser.Hash, error) {
	it, err := v.Snap.Iter([]byte{0}, []byte{0xff})
	if err != nil {
		return hawser.Hash{}, err
	}
	h := sha256.New()
	var length [8]byte
	for n := 0; it.Next(); n++ {
		if n%digestStep == 0 && ctx.Err() != nil {
			return hawser.Hash{}, errors.Join(context.Cause(ctx), it.Close())
		}
		key, value := it.Key(), it.Value()
		if key[0] == table.PrefixChanges {
			continue
		}
		switch string(key) {
		case appliedKey, configurationKey:
			continue
		case stateKey:
			value = table.Encode(nil, &v.State)
		}
		for _, part := range [...][]byte{key, value} {
			binary.BigEndian.PutUint64(length[:], uint64(len(part)))
			h.Write(length[:])
			h.Write(part)
		}
	}
	return hawser.Hash(h.Sum(nil)), it.Close()
}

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
	// Applied is the replica digest after the last log entry that contained commands. Checked is
	// the replica digest after the last entry that contained a [CheckDigest].
	Applied, Checked Mark
}

// CheckDigest is a command that lets replicas compare their digests. It carries the digest that the
// leader had after an earlier CheckDigest entry. The machine only records its own digest at this
// entry, for the next check. Package cluster/digest does the comparison.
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
