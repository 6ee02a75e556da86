// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxTrim limits the revisions whose events one [TrimEvents] removes. It is frozen at
// [table.Level1].
const maxTrim = 4096

// TrimEvents removes the events of at most 4,096 revisions below Before, oldest first.
// Result.Pruned is the number of events removed.
type TrimEvents struct {
	Before hawser.Revision
}

// Fields implements [table.Record].
func (t *TrimEvents) Fields(f *table.Fields) { f.Uint((*uint64)(&t.Before)) }

// Apply removes the events. It does not create a revision, because it emits no events.
func (t *TrimEvents) Apply(tx *table.Tx) (table.Result, error) {
	res := tx.Result()
	before := min(uint64(t.Before), tx.State.Revision+1)
	if before <= tx.State.Trimmed+1 {
		return res, nil
	}
	removed, last := uint64(0), before-1
	revisions, err := loggedBelow(tx, before)
	if err != nil {
		return table.Result{}, err
	}
	for _, l := range revisions {
		tx.DropEvents(l)
		removed += l.Events
	}
	if len(revisions) == maxTrim {
		last = revisions[maxTrim-1].Revision
	}
	if removed > tx.State.Events {
		return table.Result{}, table.Damaged("number of events", table.ErrMalformed)
	}
	tx.State.Trimmed, tx.State.Events = last, tx.State.Events-removed
	res.Pruned = removed
	return res, nil
}

// loggedBelow returns the oldest revisions that have events and are less than before, up to
// maxTrim. It includes revisions of the current batch.
func loggedBelow(tx *table.Tx, before uint64) ([]table.Logged, error) {
	var revisions []table.Logged
	err := table.ScanEvents(tx.Source, tx.State.Trimmed, func(l table.Logged, _ []hawser.Event) bool {
		if l.Revision < before {
			revisions = append(revisions, l)
		}
		return l.Revision < before && len(revisions) < maxTrim
	})
	tx.WriteEvents()
	for _, l := range tx.Logged { // these are newer than all stored revisions
		if l.Revision > tx.State.Trimmed && l.Revision < before && len(revisions) < maxTrim {
			revisions = append(revisions, l)
		}
	}
	return revisions, err
}

// EventsToTrim returns the Before value for a [TrimEvents] that retains at most keep events and
// none older than before. The value is limited to what one command can remove. It is 0 if there is
// nothing to remove.
func (v *View) EventsToTrim(keep uint64, before time.Time) (hawser.Revision, error) {
	var trim uint64
	left, revisions := v.State.Events, 0
	err := table.ScanEvents(v.Snap, v.State.Trimmed, func(l table.Logged, events []hawser.Event) bool {
		if left <= keep && !events[0].Time.Before(before) {
			return false
		}
		left, trim, revisions = left-min(left, l.Events), l.Revision+1, revisions+1
		return revisions < maxTrim
	})
	return hawser.Revision(trim), err
}
