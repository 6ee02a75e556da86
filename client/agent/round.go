// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"time"

	"github.com/hawserdb/hawser/client/internal/stepping"
)

// round is a series of votes between which no step runs. It contains the transactions that have begun
// by the time of its first decision, so neither steps nor transactions starve. Partners that share that
// first transaction also end their rounds together. Only the participant's goroutine uses a round.
type round struct {
	// first is the agent's oldest undecided transaction, or zero.
	first stepping.Attempt
	// cutoff is the cluster time after the round's first decision, or zero before it.
	cutoff time.Time
	// canRelease is set unless the claim belongs to "hawser agent run".
	canRelease bool
	// blocked is the last transaction for which the agent has warned that this build cannot vote.
	blocked stepping.Attempt
}

// IsQuiet implements stepping.Voter.
func (t *ownership[S]) IsQuiet() bool {
	if t.cfg.Participant.storesVotes() {
		return false
	}
	// If only a waiting step's state changes, no new version shows that the transaction has committed.
	return t.staged.saved != nil || t.staged.state == nil
}

// Update implements stepping.Voter. It applies the decision of a quiet vote, and ends the round once
// its transactions are decided.
func (t *ownership[S]) Update(q stepping.Queue) error {
	if q.HasCommitted {
		if err := t.applyStaged(q.Head); err != nil {
			return err
		}
	}
	isDecided := t.round.first.ID != "" && t.round.first != q.First
	hasUnappliedVote := isDecided && t.staged != nil
	if q.HeadTxn != "" || hasUnappliedVote {
		if err := t.checkHead(q.Head); err != nil {
			return err
		}
	}
	t.round.first = q.First
	t.round.canRelease = !q.IsInherited
	if isDecided {
		t.staged = nil
	}
	isInherited := q.HasVoted && t.staged == nil // if a previous owner's vote commits, checkHead ends the ownership
	if q.First.ID == "" || isInherited {
		t.endRound()
		return nil
	}
	if isDecided && !t.continueRound(q) {
		t.endRound()
	}
	return nil
}

// continueRound is called after a decision, and reports whether the next transaction belongs to the round.
func (t *ownership[S]) continueRound(q stepping.Queue) bool {
	if !t.lock.heldBy(votesHolder) || isClosed(t.stopping) {
		return false
	}
	if t.round.cutoff.IsZero() {
		t.round.cutoff = q.Now
		return true
	}
	return q.First.Begun <= t.round.cutoff.UnixNano()
}

// awaitRound takes the state lock for the next step.
func (t *ownership[S]) awaitRound(ctx context.Context) error {
	if t.cfg.Participant.Prepare != nil {
		defer t.tracker.awaitTxn()()
	}
	return t.lock.acquire(ctx, t.stopping, stepHolder)
}

// endRound passes the state to the step, if one waits for it.
func (t *ownership[S]) endRound() {
	t.round.cutoff = time.Time{}
	t.lock.release(votesHolder)
}
