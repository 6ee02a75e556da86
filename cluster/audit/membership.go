// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"context"
	"slices"
	"time"

	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/async"
)

// membersInterval is the interval at which the leader checks for membership changes.
const lookEvery = time.Second

// TellMembers returns the [leader.Job] that records the current members in the cluster's history.
// The state machine computes the changes, including those since the previous leader.
func TellMembers(members func() []audit.Member, level func() uint32) leader.Job {
	return func(ctx context.Context, t leader.Term) {
		var told []audit.Member
		async.Every(ctx, lookEvery, func() {
			now := members()
			if len(now) == 0 || slices.Equal(now, told) || level() < table.Level2 {
				return
			}
			if _, err := t.Submit(ctx, &audit.Record{Members: now}); err != nil {
				t.Logger.DebugContext(ctx, "the members were not noted; they are in a moment", "error", err)
				return
			}
			told = now
		})
	}
}
