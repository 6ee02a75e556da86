// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
)

// Row notes whether a [Tx] has to write a record. A type of rows embeds it.
type Row struct {
	// Changed is set with every change of the row, which has it written after the entry.
	Changed bool
	// Implied is set while the row is not written, because another record says all of it.
	Implied bool
	// stored is set when the engine or the batch has it, or implies it.
	stored bool
}

// Imply notes that the row was filled in from the record that implies it.
func (r *Row) Imply() { r.Implied, r.stored = true, true }

func (r *Row) row() *Row { return r }

// Keyed is a pointer to a type of rows, which embeds [Row].
type Keyed interface {
	Record
	// AppendKey appends the key under which the record is stored.
	AppendKey(dst []byte) []byte
	// IsThere is false for a row that was never stored, or is to be removed.
	IsThere() bool
	row() *Row
}

// Family is all rows of one type. Their keys begin with Prefix, which no other family has.
type Family[K comparable, R Keyed] struct {
	Prefix byte
	// What names a row in errors, before its key.
	What string
	// New returns a row that is not there.
	New func(K) R
	// Recent has rows kept for later batches: what a transaction, a claim or an agent
	// that is written to again and again needs is not read and parsed for every command.
	Recent bool
}

// Get returns a row as the batch has left it so far.
func (f *Family[K, R]) Get(tx *Tx, key K) (R, error) {
	rows := f.In(tx)
	if r, ok := rows.known[key]; ok {
		return r, nil
	}
	if f.Recent {
		if r, ok := rowsOf(f, &tx.recent.rows).known[key]; ok {
			rows.add(key, r)
			return r, nil
		}
	}
	r := f.New(key)
	tx.Key = r.AppendKey(tx.Key[:0])
	get := tx.Source.Get
	if f.Recent {
		get = tx.stored
	}
	value, ok, err := get(tx.Key)
	if err == nil && ok {
		tx.fields = Decoder(value)
		r.Fields(&tx.fields)
		if err = tx.fields.End(); err != nil {
			err = Damaged(fmt.Sprintf("%s %v", f.What, key), err)
		}
	}
	if err != nil {
		return r, err
	}
	r.row().stored = ok
	rows.add(key, r)
	return r, nil
}

// Known returns a row if the batch has looked at it.
func (f *Family[K, R]) Known(tx *Tx, key K) (R, bool) {
	r, ok := f.In(tx).known[key]
	return r, ok
}

// Add adds a row that is new. Nobody has asked for its key.
func (f *Family[K, R]) Add(tx *Tx, key K, r R) { f.In(tx).add(key, r) }

// In returns the rows that were looked at.
func (f *Family[K, R]) In(tx *Tx) *Rows[K, R] { return rowsOf(f, &tx.rows) }

// familyRows is the [Rows] of some family.
type familyRows interface {
	prefix() byte
	finish(tx *Tx)
	keep(recent *Recent)
}

func rowsOf[K comparable, R Keyed](f *Family[K, R], families *[]familyRows) *Rows[K, R] {
	for _, rows := range *families { // there are a few
		if rows.prefix() == f.Prefix {
			return rows.(*Rows[K, R])
		}
	}
	rows := &Rows[K, R]{family: f, known: make(map[K]R)}
	*families = append(*families, rows)
	return rows
}

// Rows are the rows of a family that a [Tx] has looked at.
type Rows[K comparable, R Keyed] struct {
	family *Family[K, R]
	known  map[K]R
	// order holds them in the order of the first look.
	order []keyedRow[K, R]
}

type keyedRow[K comparable, R Keyed] struct {
	key K
	row R
}

func (r *Rows[K, R]) prefix() byte { return r.family.Prefix }

func (r *Rows[K, R]) add(key K, row R) {
	r.known[key] = row
	r.order = append(r.order, keyedRow[K, R]{key, row})
}

// finish writes the rows that changed.
func (r *Rows[K, R]) finish(tx *Tx) {
	for _, x := range r.order {
		row := x.row.row()
		if !row.Changed {
			continue
		}
		there := x.row.IsThere()
		tx.Key = x.row.AppendKey(tx.Key[:0])
		if there {
			tx.fields = Fields{b: tx.Value[:0]}
			x.row.Fields(&tx.fields)
			tx.Value = tx.fields.b
		}
		switch {
		case there && row.Implied:
			tx.batch.note(writeSet, tx.Key, tx.Value)
		case there:
			tx.batch.Set(tx.Key, tx.Value)
			if r.family.Recent {
				tx.recent.values.set(tx.Key, tx.Value)
			}
		case row.stored && row.Implied:
			tx.batch.note(writeDelete, tx.Key)
		case row.stored:
			tx.batch.Delete(tx.Key)
			tx.recent.values.change(tx.Key, nil)
		}
		row.stored, row.Changed = there, false
	}
}

// Sift calls change with each row that it was not told to leave alone before. The row is
// replaced by what change returns.
func (r *Rows[K, R]) Sift(change func(K, R) (_ R, leave bool)) {
	r.order = slices.DeleteFunc(r.order, func(x keyedRow[K, R]) (leave bool) {
		r.known[x.key], leave = change(x.key, x.row)
		return leave
	})
}

// Clear forgets all rows.
func (r *Rows[K, R]) Clear() {
	clear(r.known)
	r.order = nil
}

const (
	// maxRecent bounds the rows of each family that are kept.
	maxRecent = 4096
	// defaultAgentBytes is the most memory for agents. A million take 80 MB.
	defaultAgentBytes = 128 << 20
	// valueBytes is about what a difference reads of an agent: the records of its head and of its segment.
	valueBytes = 256
	// maxRecentVersion is the longest record of a version that is kept.
	maxRecentVersion = 2 << 10
)

// Recent holds rows that earlier batches have looked at, as they left them. A row
// is the same whether it is here or read again, since all that is stored is written
// by way of it.
type Recent struct {
	// agents has agents by their key with [PrefixAgent].
	agents packed
	// past are the agents of the last batch, whose memory the next one uses.
	past []*Agent
	// versions holds the record of each agent that was written last: mostly that of its head,
	// to which the next save is compared.
	versions map[hawser.AgentID]*VersionRecord
	rows     []familyRows
	// values has rows that were read or written and versions that were read, by their key. It follows
	// their changes, and has room for more of them than the maps.
	values packed
	// events is the value that [Tx.LogEvents] is gathering.
	events []byte
	// loadFrom is the name at which [Tx.Preload] goes on, loadedBytes what it has kept.
	loadFrom    []byte
	loadedBytes int
	isLoaded    bool
}

// NewRecent returns a Recent that keeps so many bytes of agents, 0 for the usual 128 MiB, and
// half as many of other values at first; see [Recent.grow].
func NewRecent(agentBytes int) *Recent {
	agentBytes = cmp.Or(agentBytes, defaultAgentBytes)
	return &Recent{agents: packed{bytes: agentBytes}, values: packed{bytes: max(agentBytes/2, 1)}}
}

// grow doubles the room for values while it is too small for so many agents, up to twice the room
// for agents. The values are then read again.
func (r *Recent) grow(agents uint64) {
	for r.values.bytes < 2*r.agents.bytes && agents > uint64(r.values.bytes/valueBytes) {
		r.values = packed{bytes: min(2*r.values.bytes, 2*r.agents.bytes)}
	}
}

// stored returns what the engine has of a row that is kept.
func (tx *Tx) stored(key []byte) (value []byte, ok bool, err error) {
	if kept := tx.recent.values.get(key); kept != nil {
		return bytes.Clone(kept), true, nil
	}
	value, ok, err = tx.Source.Get(key)
	if ok && tx.batch.Batch != nil {
		tx.recent.values.set(key, value)
	}
	return value, ok, err
}

// spare returns an empty agent.
func (r *Recent) spare() *Agent {
	last := len(r.past) - 1
	if last < 0 {
		return &Agent{}
	}
	a := r.past[last]
	r.past = r.past[:last]
	*a = Agent{}
	return a
}

// keepAgent keeps an agent, or forgets one that is not stored.
func (tx *Tx) keepAgent(a *Agent) {
	tx.Key = AgentKey(tx.Key[:0], PrefixAgent, a.ID)
	if !a.wasLive && !a.wasTomb {
		tx.recent.agents.set(tx.Key, nil)
		return
	}
	f := Fields{b: tx.Value[:0]}
	a.fields(&f)
	tx.Value = f.b
	tx.recent.agents.set(tx.Key, tx.Value)
}

func (r *Rows[K, R]) keep(recent *Recent) {
	if !r.family.Recent {
		return
	}
	kept := rowsOf(r.family, &recent.rows)
	for _, x := range r.order {
		keepRecent(&kept.known, x.key, x.row, x.row.row().stored)
	}
}

// keepRecent keeps what is stored, and forgets what is not.
func keepRecent[K comparable, T any](kept *map[K]T, key K, row T, stored bool) {
	if !stored {
		delete(*kept, key)
		return
	}
	if *kept == nil {
		*kept = make(map[K]T)
	} else if _, known := (*kept)[key]; !known && len(*kept) >= maxRecent {
		clear(*kept)
	}
	(*kept)[key] = row
}
