// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec"
)

// Row tracks whether a [Tx] must write a record. Row types embed it.
type Row struct {
	// Changed must be set whenever the row changes, so that it is written after the entry.
	Changed bool
	// Implied is set while the row is not stored because it can be derived from another record.
	Implied bool
	// stored is set if the row exists in the engine or in the batch, either explicitly or derived
	// from another record.
	stored bool
}

// Imply marks the row as existing without a stored value of its own, because it can be derived from
// another record.
func (r *Row) Imply() { r.Implied, r.stored = true, true }

func (r *Row) row() *Row { return r }

// Keyed is a pointer to a row type, which embeds [Row].
type Keyed interface {
	Record
	// AppendKey appends the key under which the record is stored.
	AppendKey(dst []byte) []byte
	// Exists reports whether the row exists. It is false for a row that was never stored or is to
	// be deleted.
	Exists() bool
	row() *Row
}

// Family describes one type of row. The keys of its rows begin with the byte Prefix, which no other
// Family uses.
type Family[K comparable, R Keyed] struct {
	Prefix byte
	// What is the name of the row type, for error messages.
	What string
	// New returns an empty row, for which [Keyed.Exists] is false.
	New func(K) R
	// Cached enables caching across batches, so that the rows of busy transactions, claims and
	// agents are not read and decoded for every command.
	Cached bool
}

// Get returns the row for key, including pending changes.
func (f *Family[K, R]) Get(tx *Tx, key K) (R, error) {
	rows := f.In(tx)
	if r, ok := rows.known[key]; ok {
		return r, nil
	}
	if f.Cached {
		if r, ok := rowsOf(f, &tx.cache.rows).known[key]; ok {
			rows.add(key, r)
			return r, nil
		}
	}
	r := f.New(key)
	tx.Key = r.AppendKey(tx.Key[:0])
	get := tx.Source.Get
	if f.Cached {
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

// Known returns the row for key if the batch has already loaded it.
func (f *Family[K, R]) Known(tx *Tx, key K) (R, bool) {
	r, ok := f.In(tx).known[key]
	return r, ok
}

// Add adds a new row. The batch must not have loaded its key.
func (f *Family[K, R]) Add(tx *Tx, key K, r R) { f.In(tx).add(key, r) }

// In returns the rows of type R that tx has loaded.
func (f *Family[K, R]) In(tx *Tx) *Rows[K, R] { return rowsOf(f, &tx.rows) }

// familyRows is the interface that [Rows] implements for every row type.
type familyRows interface {
	prefix() byte
	finish(tx *Tx)
	keep(recent *RowCache)
}

func rowsOf[K comparable, R Keyed](f *Family[K, R], families *[]familyRows) *Rows[K, R] {
	for _, rows := range *families { // a linear search, since there are few families
		if rows.prefix() == f.Prefix {
			return rows.(*Rows[K, R])
		}
	}
	rows := &Rows[K, R]{family: f, known: make(map[K]R)}
	*families = append(*families, rows)
	return rows
}

// Rows holds the rows of one type, described by a [Family], that a [Tx] has loaded.
type Rows[K comparable, R Keyed] struct {
	family *Family[K, R]
	known  map[K]R
	// order holds the rows in load order.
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
		there := x.row.Exists()
		tx.Key = x.row.AppendKey(tx.Key[:0])
		if there {
			tx.fields = codec.Encoder(tx.Value[:0])
			x.row.Fields(&tx.fields)
			tx.Value = tx.fields.Buffer()
		}
		switch {
		case there && row.Implied:
			tx.batch.addToSum(writeSet, tx.Key, tx.Value)
		case there:
			tx.batch.Set(tx.Key, tx.Value)
			if r.family.Cached {
				tx.cache.values.set(tx.Key, tx.Value)
			}
		case row.stored && row.Implied:
			tx.batch.addToSum(writeDelete, tx.Key)
		case row.stored:
			tx.batch.Delete(tx.Key)
			tx.cache.values.update(tx.Key, nil)
		}
		row.stored, row.Changed = there, false
	}
}

// Drain calls take for each loaded row, in load order, and then forgets all rows.
func (r *Rows[K, R]) Drain(take func(R)) {
	for _, x := range r.order {
		take(x.row)
	}
	r.Clear()
}

// Clear forgets all rows.
func (r *Rows[K, R]) Clear() {
	clear(r.known)
	r.order = nil
}

const (
	// maxRecent limits the number of cached rows of each row type.
	maxRecent = 4096
	// defaultAgentBytes is the default size of the agent cache. A million agents take 80 MB.
	defaultAgentBytes = 128 << 20
	// valueBytes estimates the bytes that a delta save reads per agent: the records of its head and
	// of its segment.
	valueBytes = 256
	// maxRecentVersion is the size of the largest version record that is cached.
	maxRecentVersion = 2 << 10
)

// RowCache caches rows across batches. A cached row always equals the stored row, because every write
// also updates the cache.
type RowCache struct {
	// agents caches the rows of agents. The cache key is the agent's storage key with the prefix
	// [PrefixAgent]. An empty value marks an agent that does not exist, as is usual for a recovery record.
	agents pageCache
	// free holds the Agent values of the last batch, which the next batch reuses.
	free []*Agent
	// versions holds each agent's last written version record. That is usually the head, against
	// which the next save is checked.
	versions map[hawser.AgentID]*VersionRecord
	rows     []familyRows
	// values is a larger, second-level cache of encoded rows and version records. It is updated
	// whenever they change.
	values pageCache
	// events holds the encoded events that [Tx.LogEvents] has collected for the next stored value.
	events []byte
	// touched lists the agents passed to [Tx.Touch]. Its memory is reused across commands.
	touched []Touched
	// reviews lists the arguments of [Tx.Review]. It is empty between commands.
	reviews []Review
	// loadFrom is the agent name at which the next [Tx.Preload] resumes. loadedBytes is the number
	// of bytes that Preload has cached so far.
	loadFrom    []byte
	loadedBytes int
	isLoaded    bool
}

// NewRowCache returns a cache with agentBytes for agent rows (128 MiB if zero). Other rows start with
// half of that; see [RowCache.grow].
func NewRowCache(agentBytes int) *RowCache {
	agentBytes = cmp.Or(agentBytes, defaultAgentBytes)
	return &RowCache{agents: pageCache{bytes: agentBytes}, values: pageCache{bytes: max(agentBytes/2, 1)}}
}

// grow doubles the size of the cache r.values until it is large enough for the given number of
// agents, up to twice the size of the cache r.agents. Growing empties r.values.
func (r *RowCache) grow(agents uint64) {
	for r.values.bytes < 2*r.agents.bytes && agents > uint64(r.values.bytes/valueBytes) {
		r.values = pageCache{bytes: min(2*r.values.bytes, 2*r.agents.bytes)}
	}
}

// stored returns the stored value of a cacheable row, from the cache or the engine.
func (tx *Tx) stored(key []byte) (value []byte, ok bool, err error) {
	if kept := tx.cache.values.get(key); kept != nil {
		return bytes.Clone(kept), true, nil
	}
	value, ok, err = tx.Source.Get(key)
	if ok && tx.batch.Batch != nil {
		tx.cache.values.set(key, value)
	}
	return value, ok, err
}

// newAgent returns a zeroed Agent, reusing one from the last batch if possible.
func (r *RowCache) newAgent() *Agent {
	last := len(r.free) - 1
	if last < 0 {
		return &Agent{}
	}
	a := r.free[last]
	r.free = r.free[:last]
	*a = Agent{}
	return a
}

// cacheAgent caches a, or its absence.
func (tx *Tx) cacheAgent(a *Agent) {
	tx.Key = AgentKey(tx.Key[:0], PrefixAgent, a.ID)
	if !a.wasLive && !a.wasTomb {
		tx.cache.agents.set(tx.Key, []byte{})
		return
	}
	f := codec.Encoder(tx.Value[:0])
	a.fields(&f)
	tx.Value = f.Buffer()
	tx.cache.agents.set(tx.Key, tx.Value)
}

func (r *Rows[K, R]) keep(recent *RowCache) {
	if !r.family.Cached {
		return
	}
	kept := rowsOf(r.family, &recent.rows)
	for _, x := range r.order {
		cacheRow(&kept.known, x.key, x.row, x.row.row().stored)
	}
}

// cacheRow puts row into the cache map kept if stored is true, and otherwise removes key from the
// map. If the map is full, cacheRow clears it before adding a new key.
func cacheRow[K comparable, T any](kept *map[K]T, key K, row T, stored bool) {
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
