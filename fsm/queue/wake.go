// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// WakeTime returns the wake time, in Unix nanoseconds, of an agent whose newest version is head. has
// is false if the agent is finished or has no wake time.
func WakeTime(tx *table.Tx, id hawser.AgentID, head *table.VersionRecord) (wake int64, has bool, err error) {
	r, isQueued, err := Index{Tx: tx}.rulesOf(id, head)
	if !isQueued {
		r.wake = parseTime(head.Labels[hawser.LabelWake], 1)
	}
	return r.wake, !r.isFinished && r.wake != never, err
}
