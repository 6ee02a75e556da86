// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"maps"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

// Source is where stored values are read: the engine, or a snapshot of it.
type Source interface {
	Get(key []byte) (value []byte, ok bool, err error)
	Iter(lower, upper []byte) (*engine.Iterator, error)
}

// Tx reads what is stored as the commands of one delivered batch have left it so far,
// and gathers what they write. A view has one too, which writes nothing. It is not safe
// for concurrent use.
type Tx struct {
	// State is stored by the machine, after the batch.
	State State
	// MaxLevel is the highest feature level that the binary knows.
	MaxLevel uint32
	// ChecksDigest is set when the digest after the entry at hand is to be noted.
	ChecksDigest bool
	// Key and value are memory to encode a key and a value in. Every method may use it.
	Key, Value []byte
	// fields encodes and decodes rows, whose types only their families know: one of their own
	// would take memory for each.
	fields Fields

	// Source has what was stored before the batch.
	Source Source

	recent *Recent
	batch  *writes
	// before is the revision before the command at hand.
	before uint64
	// agents holds every agent that was looked at; order holds them in the
	// order of the first look, in which they are written after each entry.
	// Maps are looked up, never walked.
	agents map[hawser.AgentID]*Agent
	order  []*Agent
	// chain holds the records that were written; nil for one removed.
	chain map[chainRef]*VersionRecord
	// rows holds the rows that were looked at, by family.
	rows []familyRows
	// values holds small values that were written, nil for one removed; listed
	// are the keys of those that are scanned, in order.
	values map[string][]byte
	listed []string
	// events are those of the command at hand.
	events []hawser.Event
	// Logged holds the revisions of the batch that have events.
	Logged []Logged
}

type chainRef struct {
	id     hawser.AgentID
	number uint64
}

// NewTx returns a Tx on a state. Recent has rows of earlier batches, and batch gets what
// is written; without one nothing is.
func NewTx(src Source, recent *Recent, batch *engine.Batch, s State) *Tx {
	return &Tx{Source: src, recent: recent, batch: &writes{Batch: batch}, State: s, Key: make([]byte, 0, 64), Value: make([]byte, 0, 256)}
}

// Begin begins a command.
func (tx *Tx) Begin() { tx.before = tx.State.Revision }

// Revise notes that the command at hand changes something: all that it does is
// of one revision.
func (tx *Tx) Revise() { tx.State.Revision = tx.before + 1 }

// Finish writes the rows that the entry at hand has changed. It does so
// after every entry, and not once in a delivery, so that what an entry writes
// does not depend on what else is delivered with it: the replica digest is made
// of it.
func (tx *Tx) Finish() error {
	for _, a := range tx.order {
		if !a.Changed {
			continue
		}
		if err := tx.Account(a); err != nil {
			return err
		}
		tx.putAgent(a)
	}
	for _, rows := range tx.rows {
		rows.finish(tx)
	}
	tx.WriteEvents()
	return nil
}

// Digest returns the replica digest after an entry that was finished: a hash of the one
// before, the entry, what it wrote, and the state that it left.
func (tx *Tx) Digest(before, index, term uint64, entry []byte) uint64 {
	tx.Value = Encode(tx.Value[:0], &tx.State)
	return tx.batch.chain(before, index, term, entry, tx.Value)
}

// Keep has the rows of a batch that was committed kept for the next ones. The agents that the
// batch has looked at must not be used any more.
func (tx *Tx) Keep() *Recent {
	for _, a := range tx.order {
		tx.keepAgent(a)
	}
	tx.recent.past = tx.order
	tx.recent.grow(tx.State.Agents)
	for _, rows := range tx.rows {
		rows.keep(tx.recent)
	}
	return tx.recent
}

// Set writes a value that nobody reads before the batch is committed.
func (tx *Tx) Set(key []byte, value ...[]byte) { tx.batch.Set(key, value...) }

// Delete removes such a value.
func (tx *Tx) Delete(key []byte) { tx.batch.Delete(key) }

// DeleteRange removes all such values from one key to another.
func (tx *Tx) DeleteRange(from, to []byte) { tx.batch.DeleteRange(from, to) }

// Wipe removes everything but what the machine knows of the cluster. What the batch reads
// from now on is not there.
func (tx *Tx) Wipe() {
	tx.DeleteRange([]byte{0}, []byte{prefixMeta})
	tx.DeleteRange([]byte{prefixMeta + 1}, []byte{0xff})
	s := &tx.State
	s.Agents, s.Segments, s.Retention, s.Staged, s.Importing, s.Trimmed, s.Events, s.Leases = 0, 0, 0, 0, false, 0, 0, 0
	maps.DeleteFunc(tx.values, func(key string, _ []byte) bool { return key[0] != prefixMeta })
	*tx = Tx{
		State: tx.State, MaxLevel: tx.MaxLevel, ChecksDigest: tx.ChecksDigest, Source: wiped{tx.Source}, recent: NewRecent(tx.recent.agents.bytes), batch: tx.batch, before: tx.before,
		values: tx.values,
	}
}

// wiped is a source from which everything was removed but what the machine knows of the cluster.
type wiped struct{ src Source }

func (w wiped) Get(key []byte) ([]byte, bool, error) {
	if key[0] != prefixMeta {
		return nil, false, nil
	}
	return w.src.Get(key) //nolint:wrapcheck // the engine's
}

func (w wiped) Iter(_, _ []byte) (*engine.Iterator, error) {
	return w.src.Iter([]byte{0xff}, []byte{0xff, 0})
}
