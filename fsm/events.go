// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxEvents is the most events that [View.Events] looks for at once.
const maxEvents = 10_000

// Events returns the events after a revision, oldest first, until there are
// limit of them (10,000 at most): those of one revision are all there. Fewer
// mean that these are all. What was before [View.EventBounds] is missing.
func (v *View) Events(after hawser.Revision, limit int) ([]hawser.Event, error) {
	limit = min(max(limit, 1), maxEvents)
	events := make([]hawser.Event, 0, min(limit, int(v.State.Events)))
	err := table.ScanEvents(v.Snap, max(uint64(after), v.State.Trimmed), func(_ table.Logged, more []hawser.Event) bool {
		events = append(events, more...)
		return len(events) < limit
	})
	return events, err
}

// EventBounds returns the newest revision whose events are gone, the newest revision of all, and
// how many events there are.
func (v *View) EventBounds() (trimmed, newest hawser.Revision, count uint64) {
	return hawser.Revision(v.State.Trimmed), hawser.Revision(v.State.Revision), v.State.Events
}
