// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm/stream"
)

// ExpireStreams is the [leader.Job] that removes the old events of output streams.
func ExpireStreams(ctx context.Context, t leader.Term) {
	t.Every(ctx, tickInterval, func(bool) {
		for ctx.Err() == nil && expireStreams(ctx, t) {
		}
	})
}

// expireStreams proposes one command that removes expired events of output streams. It reports
// whether more events may have expired.
func expireStreams(ctx context.Context, t leader.Term) (more bool) {
	v, err := t.View()
	if err != nil {
		return false // an engine error stops the node anyway
	}
	due, err := stream.Due(v.Tx(), t.Now())
	if errors.Join(err, v.Close()) != nil || len(due) == 0 {
		return false
	}
	res, err := t.Submit(ctx, &stream.Expire{Agents: due})
	if err != nil && ctx.Err() == nil && hawser.CodeOf(err).Retry() == hawser.RetryNever {
		t.Logger.Warn("failed to remove the expired events of streams", "error", err)
	}
	return err == nil && res.More
}
