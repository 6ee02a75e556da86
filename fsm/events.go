// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxEvents caps the limit of [View.Events].
const maxEvents = 10_000

// Events returns the events after a revision, oldest first. It stops after the revision that
// reaches limit, which is capped at 10,000, so it never splits a revision. Fewer than limit events
// means that there are no more. Trimmed events are omitted; see [View.EventBounds].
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
