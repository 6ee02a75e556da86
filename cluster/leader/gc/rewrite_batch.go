// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
)

// maxBatchBytes is the size of keyframes at which a batch of rewrites is proposed.
const maxBatchBytes = 64 << 10

// rewriteBatch collects rewrites that share one log entry. The zero value is empty.
type rewriteBatch struct {
	commands []fsm.Command
	// gains holds the bytes that each command frees.
	gains []int64
	bytes int64
	// last is the agent of the last command.
	last hawser.AgentID
}

func (b *rewriteBatch) add(id hawser.AgentID, c fsm.Command, size, gain int64) {
	b.commands = append(b.commands, c)
	b.gains = append(b.gains, gain)
	b.bytes += size
	b.last = id
}

func (b *rewriteBatch) isFull() bool { return len(b.commands) >= maxGroup || b.bytes >= maxBatchBytes }

// flush proposes and empties the batch. It reports whether the state machine decided every command.
func (j *Janitor) flush(ctx context.Context, batch *rewriteBatch) bool {
	if len(batch.commands) == 0 {
		return true
	}
	ok := true
	for i, result := range j.proposePaced(ctx, batch.commands...) {
		if result.Err != nil { // usually the segment has changed in the meantime; a later check finds the segment again
			j.term.Logger.Debug("failed to rewrite a segment", "error", result.Err)
			ok = ok && hawser.CodeOf(result.Err) == hawser.CodeRefused
			continue
		}
		j.counts.rewrites.Add(1)
		j.counts.freed.Add(batch.gains[i])
	}
	*batch = rewriteBatch{}
	return ok
}
