// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
)

// RestorePause is the time for which retention removes nothing after a full restore or a recovery.
// The data may be much older than its policies allow, and the operator needs time to change them.
// The leader proposes [ResumeRetention] when the time has passed.
const RestorePause = 24 * time.Hour

// MarkRestored records that a restored or recovered cluster begins to serve now, and pauses
// retention. s must be at [table.Level5] or later.
func MarkRestored(s *table.State) { s.Restored, s.RetentionPaused = s.Time, true }

// PausedUntil returns the cluster time at which retention is due to resume, or the zero time if
// retention is not paused.
func PausedUntil(s *table.State) time.Time {
	if !s.RetentionPaused {
		return time.Time{}
	}
	return table.Unix(s.Restored).Add(RestorePause)
}

// pausedError returns the refusal of an operation that must wait until retention is resumed.
func pausedError(op string) error {
	return &hawser.Error{Code: hawser.CodeRefused, Op: op, Msg: "retention is paused after a restore"}
}

// ResumeRetention ends the pause of retention that follows a restore or a recovery. If retention is
// not paused, the command changes nothing and sets Result.Repeated.
type ResumeRetention struct{}

// Fields implements [table.Record].
func (*ResumeRetention) Fields(*table.Fields) {}

// Note implements [audit.Noted].
func (*ResumeRetention) Note() *audit.Note { return &audit.Note{Action: "resume retention"} }

// Apply ends the pause. It updates the retention stamp, so that the leader starts a pass at once.
func (*ResumeRetention) Apply(tx *table.Tx) (table.Result, error) {
	if !tx.State.RetentionPaused {
		res := tx.Result()
		res.Repeated = true
		return res, nil
	}
	tx.Revise()
	tx.State.RetentionPaused, tx.State.Retention = false, tx.State.Revision
	return tx.Result(), nil
}
