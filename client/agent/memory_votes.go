// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/client/internal/stepping"
)

// storesVotes reports whether the participant has work after a decision, so that its votes must be stored.
func (p *Participant[S]) storesVotes() bool { return p.Commit != nil || p.Rollback != nil }

// vote takes part in transactions until the ownership ends, or a served agent leaves. It passes voter and
// prepare to [ownership.participate] if the votes must be stored.
func (t *ownership[S]) vote(ctx context.Context, voter stepping.Voter, prepare func(context.Context, client.TxnRequest) ([]byte, error)) error {
	if !t.cfg.Participant.storesVotes() && !t.served.isForVotes() {
		err := link.Of(t.client).Vote(ctx, t.leaving, t.claim, memoryVoter[S]{t})
		t.tracker.callbacks.Reset()
		if !errors.Is(err, stepping.ErrStoredVotes) {
			return err
		}
	}
	return t.participate(ctx, voter, prepare)
}

// memoryVoter implements stepping.Owner.
type memoryVoter[S any] struct{ *ownership[S] }

// Prepare implements stepping.Owner. As in [ownership.prepare], the vote excludes the changes of a waiting step.
func (v memoryVoter[S]) Prepare(ctx context.Context, ask stepping.Ask) (stepping.Prepared, error) {
	req := client.TxnRequest(ask.Request)
	v.round.first = stepping.Attempt{ID: req.ID.ID, Begun: int64(req.Attempt)} //nolint:gosec // an attempt is below 2^53
	v.round.canRelease = !ask.IsInherited
	if err := v.acquireInTime(ctx); err != nil {
		return stepping.Prepared{}, err
	}
	began := time.Now()
	changes, err := v.stageAhead(ctx, req, ask.Ahead)
	if isUnreadable(v.cfg.Name, err) {
		v.stepAside(ctx, req.ID, err)
	}
	return stepping.Prepared{
		State: changes.saved, Took: time.Since(began),
		IsLast: changes.hasUnsaved,
		Commit: func(version uint64) error {
			if ask.Ahead != nil && changes.origins != nil {
				changes.origins.Rebase(v.state)
			}
			return v.apply(&changes, req.ID.ID, version)
		},
	}, err
}

// stageAhead is like [ownership.stage]. If ahead is not nil, it applies the transaction to that state.
func (v memoryVoter[S]) stageAhead(ctx context.Context, req client.TxnRequest, ahead []byte) (staged[S], error) {
	if ahead == nil {
		req.Head = max(req.Head, v.claim.Agent().Head()) // a step may have saved while the ask waited
		return v.stage(ctx, req)
	}
	if v.stepWaiting {
		return v.changeSaved(ctx, ahead, req, willBeHeld)
	}
	return v.changeSaved(ctx, ahead, req, isUnrelated)
}

// Format implements stepping.Owner.
func (v memoryVoter[S]) Format() (schema, contentType string) {
	return v.cfg.Schema, v.cfg.Codec.ContentType()
}

// EndRound implements stepping.Owner. If a vote has ended the ownership, no further step may begin.
func (v memoryVoter[S]) EndRound() {
	if v.ctx.Err() == nil {
		v.lock.release(votesHolder)
	}
}

// HasWaitingStep implements stepping.Owner.
func (v memoryVoter[S]) HasWaitingStep() bool { return v.lock.steps.Load() > 0 || isClosed(v.stopping) }

// CheckHead implements stepping.Owner.
func (v memoryVoter[S]) CheckHead(version uint64) error { return v.checkHead(version) }
