// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trail

import (
	"context"
	"slices"
	"time"

	"github.com/hawserdb/hawser/cluster/lead"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/trail"
	"github.com/hawserdb/hawser/internal/loop"
)

// lookEvery is how often the leader looks whether the nodes of the cluster have changed.
const lookEvery = time.Second

// TellMembers returns the [lead.Job] that tells the history of the cluster which nodes belong to it. The
// machine finds out what has changed, also since the leader before.
func TellMembers(members func() []trail.Member, level func() uint32) lead.Job {
	return func(ctx context.Context, t lead.Term) {
		var told []trail.Member
		loop.Every(ctx, lookEvery, func() {
			now := members()
			if len(now) == 0 || slices.Equal(now, told) || level() < table.Level2 {
				return
			}
			if _, err := t.Submit(ctx, &trail.Record{Members: now}); err != nil {
				t.Logger.DebugContext(ctx, "the members were not noted; they are in a moment", "error", err)
				return
			}
			told = now
		})
	}
}
