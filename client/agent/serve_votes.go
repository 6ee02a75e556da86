// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/stepping"
)

const (
	// decisionWait is the max time for which a vote claim waits for a decision. The vote outlasts the claim.
	decisionWait = 100 * time.Millisecond
	// decisionAttempts is the number of calls of a failing Commit or Rollback before a waiting step fails.
	decisionAttempts = 8
	// prepareRetryTime is the time for which a vote claim retries a failing Prepare. The claim then ends, so
	// that the agent's steps can run, and another worker can vote.
	prepareRetryTime = time.Second
)

// votedLabels lists the labels that a vote copies from the previous version.
var votedLabels = slices.Concat(keptLabels, []string{labelUnfinished, labelUnfinishedMessage, hawser.LabelRetries})

// servedVoter votes for an agent that [Serve] has claimed. Only the participant's goroutine uses it.
type servedVoter[S any] struct {
	*ownership[S]

	// staying ends with the claim's last step, or when the worker of a vote claim stops.
	staying   context.Context //nolint:containedctx // Idle derives its contexts from it
	hasUpdate bool
	// failed is the last transaction for which Prepare has returned an error, first at failedAt.
	failed   stepping.Attempt
	failedAt time.Time
}

// serveWithVotes votes, and also runs the steps unless the claim is a vote claim. It returns only between
// two callbacks, unless Config.Grace or the claim ends first.
func (t *ownership[S]) serveWithVotes(ctx, owned context.Context, version uint64) error {
	if data, err := t.encode(t.state, t.unknown); err == nil { // otherwise savedState reports the error
		t.keep(version, data)
	}
	voting, cancel := outlast(owned, ctx, t.cfg.Grace, func() {})
	defer cancel()
	if t.served.isForVotes() {
		err := t.voteWhile(voting, ctx)
		if errors.Is(context.Cause(owned), hawser.ErrConflict) {
			return nil // the vote of an earlier claim has committed, and the next claim gets that version
		}
		return err
	}
	staying, leave := context.WithCancel(owned)
	t.tasks.Go(func() { t.quit(t.voteWhile(voting, staying)) })
	err := t.runSteps(ctx, owned, version)
	leave()
	<-owned.Done() // if a callback fails after the last step, a vote claim repeats it
	return err
}

// voteWhile takes part in transactions until staying ends, or the round of a vote claim is over.
func (t *ownership[S]) voteWhile(ctx, staying context.Context) error {
	t.leaving = staying.Done()
	v := &servedVoter[S]{ownership: t, staying: staying}
	if err := t.vote(ctx, v, v.prepare); !errors.Is(err, stepping.ErrLeft) {
		return err
	}
	return nil
}

func (v *servedVoter[S]) prepare(ctx context.Context, req client.TxnRequest) ([]byte, error) {
	if client.Finished(*v.served.Head()) {
		return nil, client.VoteNo("the agent has finished")
	}
	mayHaveVoted := v.staged != nil
	if !mayHaveVoted && (isClosed(v.leaving) || v.isRetryTimeOver()) {
		return nil, v.leave(ctx, req.ID)
	}
	if err := v.acquireInTime(ctx); errors.Is(err, ErrStopping) {
		return nil, v.leave(ctx, req.ID)
	} else if err != nil {
		return nil, err
	}
	next, err := v.ownership.prepare(ctx, req)
	if err != nil && v.failed != v.round.first {
		v.failed = v.round.first
		v.failedAt = time.Now()
	}
	return next, err
}

// isRetryTimeOver reports whether a vote claim has retried the current Prepare for prepareRetryTime.
func (v *servedVoter[S]) isRetryTimeOver() bool {
	return v.served.isForVotes() && v.failed == v.round.first && time.Since(v.failedAt) >= prepareRetryTime
}

// leave ends the participation without a vote. It first undoes the partial work of a failed Prepare,
// because the transaction may be aborted before the next claim.
func (v *servedVoter[S]) leave(ctx context.Context, id hawser.TxnID) error {
	if v.failed == v.round.first {
		if err := v.rollback(ctx, id); err != nil {
			return fmt.Errorf("in Rollback after a failed Prepare: %w", err)
		}
	}
	return stepping.ErrLeft
}

// Update implements stepping.Voter.
func (v *servedVoter[S]) Update(q stepping.Queue) error {
	v.hasUpdate = true
	if err := v.ownership.Update(q); err != nil {
		return err
	}
	isRoundOver := !v.lock.heldBy(votesHolder)
	if isRoundOver && v.served.isForVotes() {
		return stepping.ErrLeft
	}
	return nil
}

// Labels implements stepping.ServedVoter.
func (v *servedVoter[S]) Labels() map[string]string {
	labels := map[string]string{}
	for _, key := range votedLabels {
		if value, ok := v.served.headLabels[key]; ok {
			labels[key] = value
		}
	}
	return labels
}

// Idle implements stepping.ServedVoter.
func (v *servedVoter[S]) Idle(ctx context.Context) (context.Context, context.CancelFunc) {
	if v.served.isForVotes() && v.hasUpdate {
		wait := decisionWait
		if v.served.slots.isFull() { // the other participants may need this slot
			wait = 0
		}
		return context.WithTimeoutCause(ctx, wait, stepping.ErrLeft)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(v.staying, func() { cancel(stepping.ErrLeft) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// Retrying implements stepping.ServedVoter.
func (v *servedVoter[S]) Retrying() { v.served.freeVoteSlot() }

// RetriesDecision implements stepping.ServedVoter. Only a step's unsaved work justifies keeping the slot.
func (v *servedVoter[S]) RetriesDecision(failures int) bool {
	return v.tracker.isInStep() && failures < decisionAttempts
}

// freeVoteSlot lets another agent vote while a vote claim is stalled, unless too many claims are stalled.
func (a *activation) freeVoteSlot() {
	if a.isForVotes() {
		_, _ = a.slots.beginAsking(a)
	}
}

// endVotes releases a vote claim that ended with err.
func (s *Service[S]) endVotes(ctx context.Context, a *activation, err error) {
	defer releaseClaim(ctx, a.Claim)
	if err == nil {
		return
	}
	delay := failureDelay(err, a.Failures)
	s.reportFailure(ctx, a, delay, err)
	postponing, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	_ = a.PostponeVotes(postponing, delay, voteFailure(err)) // if this fails, the agent is retried earlier
}

// voteFailure returns the cause that a transaction's initiator learns if a vote claim has failed with err.
func voteFailure(err error) error {
	if _, ok := errors.AsType[*QuarantinedError](err); ok {
		return errors.New("the agent is quarantined") // the initiator may have no access to the record
	}
	if _, ok := errors.AsType[*SchemaError](err); ok || errors.Is(err, hawser.ErrCorrupt) {
		return fmt.Errorf("its state cannot be decoded: %w", err)
	}
	return err
}
