// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"errors"
	"fmt"
	"math"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/storage/engine"
	"github.com/hawserdb/hawser/snapshot"
)

// Rehearsal takes the items of an archive by the very commands of an import, and stores
// nothing: what it refuses, a machine refuses. It holds the items of one agent, those
// segments that several agents share, and some 50 bytes for each other segment. It is not
// safe for concurrent use.
type Rehearsal struct {
	c       Histories
	archive hawser.Hash
	// items came, those after sent wait to be applied; size is the bytes of these.
	items, sent uint64
	pending     [][]byte
	size        int
}

// Rehearse begins to import into an empty machine of a feature level, whose time is now, in unix nanoseconds.
func Rehearse(start *ImportStart, level uint32, now int64) (*Rehearsal, error) {
	r := &Rehearsal{archive: start.Archive, c: Of(table.NewTx(nothing{}, &table.Recent{}, nil, table.State{Level: level, Time: now}))}
	return r, r.apply(start.Apply)
}

// Take takes the next item. An error matches hawser.ErrCorrupt and may be about one that
// was taken shortly before. The item must not change until the end.
func (r *Rehearsal) Take(item []byte) error {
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

// End ends the import of an archive that says that it has so many agents and versions.
func (r *Rehearsal) End(agents, versions uint64) error {
	if err := r.flush(); err != nil {
		return err
	}
	return r.apply((&ImportEnd{Archive: r.archive, Agents: agents, Versions: versions}).Apply)
}

func (r *Rehearsal) flush() error {
	err := r.apply((&ImportItems{Archive: r.archive, Sequence: r.sent, Items: r.pending}).Apply)
	r.pending, r.size, r.sent = r.pending[:0], 0, r.items
	return err
}

// apply applies a command, and forgets what no later one asks for.
func (r *Rehearsal) apply(command func(*table.Tx) (table.Result, error)) error {
	result, err := command(r.c.Tx)
	if err != nil {
		return err
	}
	rec, err := r.c.importing()
	switch {
	case err != nil:
		return err
	case rec != nil && rec.failure != "":
		return importError(hawser.CodeCorrupt, "a cluster would refuse item %d%s: %s", rec.items, ofAgent(rec.agent), rec.failure)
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

// forget drops the agents before the last one and what is theirs alone. That there was
// a segment of that number is kept.
func (r *Rehearsal) forget(rec *importRecord) {
	r.c.ForgetAgents(rec.agent)
	if rec.content.Parts == 0 {
		uploads.In(r.c.Tx).Clear()
	}
	segments.In(r.c.Tx).Sift(func(_ uint64, s *segment) (_ *segment, leave bool) {
		if s.IsThere() && !s.shared && s.stamp != rec.all {
			return &theirs, true
		}
		return s, s.shared
	})
}

// theirs stands for a segment of an agent that is complete: no place is in it.
var theirs = segment{segmentRecord: segmentRecord{first: math.MaxUint32, entries: make([]segmentEntry, 1)}}

// nothing is a source without a value.
type nothing struct{}

func (nothing) Get([]byte) ([]byte, bool, error) { return nil, false, nil }

func (nothing) Iter(_, _ []byte) (*engine.Iterator, error) {
	return nil, errors.New("an import lists nothing")
}
