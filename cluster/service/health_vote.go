// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
)

// markVoteWait adds a reason to the health of an owner that has voted, and waits for the decision.
// The state of its health stays unchanged.
func (b *Backend) markVoteWait(ctx context.Context, view *fsm.View, h *hawser.InstanceHealth) error {
	if h.Token == 0 {
		return nil
	}
	work, err := view.Txns().Work(h.Agent)
	if err != nil || work.Turn == nil {
		return err
	}
	b.Coordinator.Describe(work.Turn)
	var missing []hawser.AgentID
	for _, p := range work.Turn.Participants {
		if p.Vote == hawser.VoteNone {
			missing = append(missing, p.Agent)
		}
	}
	if !slices.Contains(missing, h.Agent) {
		reason := fmt.Sprintf("transaction %s waits for %s", work.Turn.ID.ID, b.describeVotes(ctx, missing))
		h.Reasons = append(slices.Clip(h.Reasons), reason)
	}
	return nil
}

// describeVotes describes the missing votes of a transaction. It names only an agent that the caller
// may read.
func (b *Backend) describeVotes(ctx context.Context, missing []hawser.AgentID) string {
	if len(missing) == 0 {
		return "the decision of its initiator"
	}
	first := missing[0].Name
	if !slices.Contains(b.Access.Parts(ctx, missing[0].Namespace, first), first) {
		first = "another agent"
	}
	if len(missing) == 1 {
		return "the vote of " + first
	}
	return fmt.Sprintf("the votes of %s and %d more", first, len(missing)-1)
}
