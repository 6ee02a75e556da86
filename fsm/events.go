// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxEvents caps the limit of [View.Events].
const maxEvents = 10_000

// Events returns the events after a revision, oldest first. It returns whole revisions, and stops
// once it has at least limit events. limit is capped at 10,000. A result with fewer than limit
// events means that there are no more. Trimmed events are omitted; see [View.EventBounds].
func (v *View) Events(after hawser.Revision, limit int) ([]hawser.Event, error) {
	limit = min(max(limit, 1), maxEvents)
	events := make([]hawser.Event, 0, min(limit, int(v.State.Events)))
	err := table.ScanEvents(v.Snap, max(uint64(after), v.State.Trimmed), func(_ table.Logged, more []hawser.Event) bool {
		events = append(events, more...)
		return len(events) < limit
	})
	return events, err
}

// EventBounds returns the newest revision whose events were trimmed, the current revision, and the
// number of stored events.
func (v *View) EventBounds() (trimmed, newest hawser.Revision, count uint64) {
	return hawser.Revision(v.State.Trimmed), hawser.Revision(v.State.Revision), v.State.Events
}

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

// loggedBelow returns up to maxTrim revisions that have events and are older than the revision
// before, oldest first. It includes revisions of the current batch.
func loggedBelow(tx *table.Tx, before uint64) ([]table.Logged, error) {
	var revisions []table.Logged
	err := table.ScanEvents(tx.Source, tx.State.Trimmed, func(l table.Logged, _ []hawser.Event) bool {
		if l.Revision < before {
			revisions = append(revisions, l)
		}
		return l.Revision < before && len(revisions) < maxTrim
	})
	tx.WriteEvents()
	for _, l := range tx.Logged { // append the revisions of the current batch last, because they are newer than all stored revisions
		if l.Revision > tx.State.Trimmed && l.Revision < before && len(revisions) < maxTrim {
			revisions = append(revisions, l)
		}
	}
	return revisions, err
}

// EventsToTrim returns the value for [TrimEvents].Before that retains at most keep events, and no
// event older than the given time. The value is limited to the revisions that one command can
// remove. It is 0 if there is nothing to remove.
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

// Note records something that happened to an agent outside the state machine. It only emits an
// event.
type Note struct {
	Agent hawser.AgentID
	// Kind is [hawser.EventRuntimeStateBad] or [hawser.EventRuntimeRecovery].
	Kind hawser.EventKind
	// Number is the number of the version that the event concerns, or 0.
	Number           uint64
	Instance, Reason string
	Generation       uint64
}

// Fields implements [table.Record].
func (n *Note) Fields(f *table.Fields) {
	f.Agent(&n.Agent)
	f.Byte((*byte)(&n.Kind))
	f.Uint(&n.Number)
	f.String(&n.Instance, &n.Reason)
	f.Uint(&n.Generation)
}

// Apply emits the event. It validates the fields first, then the generation.
func (n *Note) Apply(tx *table.Tx) (table.Result, error) {
	switch {
	case !table.ValidAgent(n.Agent) || len(n.Instance) > table.MaxKeyPart || len(n.Reason) > claim.MaxReason:
		return tx.Refuse(table.Invalid("note", "invalid agent name, instance or reason"))
	case n.Kind != hawser.EventRuntimeStateBad && n.Kind != hawser.EventRuntimeRecovery:
		return tx.Refuse(table.Invalid("note", "the event kind is not one that the agent runtime may record"))
	}
	if g := n.Generation; g != 0 && g != tx.State.Generation {
		return tx.Refuse(table.WrongGeneration("note", n.Agent, g, tx.State.Generation))
	}
	tx.Revise()
	tx.Emit(hawser.Event{Kind: n.Kind, Name: n.Agent, Number: n.Number, Instance: n.Instance, Reason: n.Reason})
	return tx.Result(), nil
}
