// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"errors"
	"fmt"
	"math"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/storage/engine"
	"github.com/hawserdb/hawser/snapshot"
)

// DryRunImporter runs archive items through the real import commands without storing anything. A
// machine would therefore reject any archive that the dry run rejects. A DryRunImporter holds in
// memory the items of one agent, the shared segments, and about 50 bytes for each other segment. It
// is not safe for concurrent use.
type DryRunImporter struct {
	c       Histories
	archive hawser.Hash
	// items counts the items received, and sent counts the items applied. pending holds the items
	// not applied yet, and size is their total length.
	items, sent uint64
	pending     [][]byte
	size        int
}

// NewDryRunImporter starts a dry run of an import into an empty machine with the given feature level and
// time, in Unix nanoseconds.
func NewDryRunImporter(start *ImportStart, level uint32, now int64) (*DryRunImporter, error) {
	r := &DryRunImporter{archive: start.Archive, c: Of(table.NewTx(emptySource{}, &table.RowCache{}, nil, table.State{Level: level, Time: now}))}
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

// forget frees the memory of all agents except the one being imported, and of their unshared
// segments. For each such segment, it remembers only that the segment's number is in use.
func (r *DryRunImporter) forget(rec *importRecord) {
	r.c.ForgetAgents(rec.agent)
	stream.DiscardLoaded(r.c.Tx)
	if rec.content.Parts == 0 {
		uploads.In(r.c.Tx).Clear()
	}
	segments.In(r.c.Tx).Sift(func(_ uint64, s *segment) (_ *segment, leave bool) {
		if s.Exists() && !s.shared && s.stamp != rec.all {
			return &foreignSegment, true
		}
		return s, s.shared
	})
}

// foreignSegment is a placeholder for each segment of an agent that the dry run has finished
// importing. It contains no valid position, so the dry run rejects any later reference to such a
// segment.
var foreignSegment = segment{segmentRecord: segmentRecord{first: math.MaxUint32, entries: make([]segmentEntry, 1)}}

// emptySource is an empty table.Source.
type emptySource struct{}

func (emptySource) Get([]byte) ([]byte, bool, error) { return nil, false, nil }

func (emptySource) Iter(_, _ []byte) (*engine.Iterator, error) {
	return nil, errors.New("a dry run of an import does not support iteration")
}
