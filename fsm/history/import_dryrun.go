// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"unique"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/storage/engine"
	"github.com/hawserdb/hawser/snapshot"
)

// DryRunImporter runs archive items through the real import commands without storing anything. A
// machine would therefore reject any archive that the dry run rejects. A DryRunImporter holds in
// memory the encoded records of one agent's segments and of the shared ones, and a bitmap of the rest. It
// is not safe for concurrent use.
type DryRunImporter struct {
	c        Histories
	segments *dryRunSegments
	archive  hawser.Hash
	// items counts the items received, and sent counts the items applied. pending holds the items
	// not applied yet, and size is their total length.
	items, sent uint64
	pending     [][]byte
	size        int
}

// NewDryRunImporter starts a dry run of an import into an empty machine with the given feature level and
// time, in Unix nanoseconds.
func NewDryRunImporter(start *ImportStart, level uint32, now int64) (*DryRunImporter, error) {
	source := &dryRunSegments{shared: map[uint64][]byte{}, foreign: map[uint64]uint64{}}
	r := &DryRunImporter{archive: start.Archive, segments: source, c: Of(table.NewTx(source, &table.RowCache{}, nil, table.State{Level: level, Time: now}))}
	return r, r.apply(start.Apply)
}

// Take adds the next item, which the caller must not modify until the dry run ends. An error
// matches hawser.ErrCorrupt, and may concern a slightly earlier item.
func (r *DryRunImporter) Take(item []byte) error {
	if snapshot.IsWork(item) {
		return nil
	}
	if r.size+len(item) > maxImport {
		if err := r.flush(); err != nil {
			return err
		}
	}
	r.pending = append(r.pending, item)
	r.size += len(item)
	r.items++
	return nil
}

// End finishes the dry run. agents and versions are the totals that the archive declares.
func (r *DryRunImporter) End(agents, versions uint64) error {
	if err := r.flush(); err != nil {
		return err
	}
	return r.apply((&ImportEnd{Archive: r.archive, Agents: agents, Versions: versions}).Apply)
}

func (r *DryRunImporter) flush() error {
	err := r.apply((&ImportItems{Archive: r.archive, Sequence: r.sent, Items: r.pending}).Apply)
	r.pending, r.size, r.sent = r.pending[:0], 0, r.items
	return err
}

// apply applies a command, and then drops the rows that no later command needs.
func (r *DryRunImporter) apply(command func(*table.Tx) (table.Result, error)) error {
	result, err := command(r.c.Tx)
	if err != nil {
		return err
	}
	rec, err := r.c.currentImport()
	switch {
	case err != nil:
		return err
	case rec != nil && rec.failure != "":
		return importError(hawser.CodeCorrupt, "a cluster would reject item %d%s: %s", rec.items, ofAgent(rec.agent), rec.failure)
	case result.Err != nil:
		return result.Err
	}
	r.forget(rec)
	return nil
}

func ofAgent(id hawser.AgentID) string {
	if id.IsZero() {
		return ""
	}
	return fmt.Sprintf(", at agent %q", id.String())
}

// forget drops the loaded rows, except for the agent being imported. It moves the segments to r.segments.
func (r *DryRunImporter) forget(rec *importRecord) {
	r.c.ForgetAgents(rec.agent)
	stream.DiscardLoaded(r.c.Tx)
	if rec.content.Parts == 0 {
		uploads.In(r.c.Tx).Clear()
	}
	r.segments.setAgent(rec.all)
	segments.In(r.c.Tx).Drain(r.segments.put)
}

// dryRunSegments is a table.Source that contains only the records of the imported segments.
type dryRunSegments struct {
	// agent is the stamp of the segments of the agent being imported. own holds those that are not
	// shared, in ascending order.
	agent  uint64
	own    []ownSegment
	shared map[uint64][]byte
	// foreign is a bitmap of the unshared segments of earlier agents. Its key is a number divided by 64.
	foreign map[uint64]uint64
	scratch []byte
}

// ownSegment is the encoded record of a segment. Most segments with one keyframe have equal records.
type ownSegment struct {
	number uint64
	record unique.Handle[string]
}

// foreignSegment is the record of every foreign segment. It contains no valid position, so the dry run
// rejects any reference to such a segment.
var foreignSegment = table.Encode(nil, &segmentRecord{first: math.MaxUint32, entries: make([]segmentEntry, 1)})

// setAgent makes all unshared segments foreign if the agent has changed.
func (d *dryRunSegments) setAgent(agent uint64) {
	if agent == d.agent {
		return
	}
	for _, s := range d.own {
		d.addForeign(s.number)
	}
	d.agent, d.own = agent, d.own[:0]
}

func (d *dryRunSegments) addForeign(number uint64) { d.foreign[number/64] |= 1 << (number % 64) }

func (d *dryRunSegments) findOwn(number uint64) (int, bool) {
	if n := len(d.own); n == 0 || number > d.own[n-1].number {
		return n, false
	}
	return slices.BinarySearchFunc(d.own, number, func(s ownSegment, number uint64) int { return cmp.Compare(s.number, number) })
}

func (d *dryRunSegments) put(s *segment) {
	switch {
	case !s.Exists():
	case s.shared:
		d.shared[s.number] = table.Encode(nil, &s.segmentRecord)
	case s.stamp != d.agent:
		d.addForeign(s.number)
	default:
		d.scratch = table.Encode(d.scratch[:0], &s.segmentRecord)
		own := ownSegment{s.number, unique.Make(string(d.scratch))}
		if i, ok := d.findOwn(s.number); ok {
			d.own[i] = own
		} else {
			d.own = slices.Insert(d.own, i, own) // appends, because an agent's segments ascend
		}
	}
}

// Get implements table.Source.
func (d *dryRunSegments) Get(key []byte) ([]byte, bool, error) {
	if key[0] != table.PrefixSegment || len(key) >= table.ContentKeyLen {
		return nil, false, nil
	}
	number := binary.BigEndian.Uint64(key[1:])
	if i, ok := d.findOwn(number); ok {
		return []byte(d.own[i].record.Value()), true, nil
	}
	if d.foreign[number/64]>>(number%64)&1 != 0 {
		return foreignSegment, true, nil
	}
	value, ok := d.shared[number]
	return value, ok, nil
}

// Iter implements table.Source.
func (*dryRunSegments) Iter(_, _ []byte) (*engine.Iterator, error) {
	return nil, errors.New("a dry run of an import does not support iteration")
}
