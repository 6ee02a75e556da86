// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/config"
)

// stepAside handles a vote that has failed with cause, a *SchemaError. It leaves the agent to a waiting
// process, whose build may know the field, and reports whether it has ended the ownership.
//
// The runner then waits for the agent again. It releases the agent only once per transaction, so that
// processes of one build do not pass it around.
func (t *ownership[S]) stepAside(ctx context.Context, id hawser.TxnID, cause error) bool {
	if t.served != nil {
		return t.returnToQueue(ctx, id, cause)
	}
	if t.releasedFor == t.round.first || !t.round.canRelease {
		t.warnOfBlocked(ctx, id, cause)
		return false
	}
	holding, err := t.claim.Agent().Owner(ctx)
	if err != nil {
		t.warnOfBlocked(ctx, id, errors.Join(cause, err))
		return false
	}
	// An interrupted effect would have an unknown outcome, which can end Run in the next owner.
	if holding.Waiting == 0 || t.tracker.hasEffects() {
		t.warnOfBlocked(ctx, id, cause)
		return false
	}
	// The rollback must precede the release, or it could undo the work of the next owner's Prepare.
	if err := t.rollback(ctx, id); err != nil {
		t.warnOfBlocked(ctx, id, err)
		return false
	}
	release := hawser.Errorf(hawser.CodeOwnershipLost, "participate", t.cfg.Name,
		"released to a waiting process, because this build cannot vote in transaction %s: %s", id.ID, cause.Error())
	if !t.tracker.unlessEffects(func() { t.quit(release) }) { // the step has begun an effect during the rollback
		return false
	}
	t.releasedFor = t.round.first
	return true
}

// returnToQueue is stepAside under [Serve]. It ends a vote claim, so that another worker can get the
// agent. The claim for a step ends after that step.
func (t *ownership[S]) returnToQueue(ctx context.Context, id hawser.TxnID, cause error) bool {
	if !t.served.isForVotes() {
		t.warnOfBlocked(ctx, id, cause)
		return false
	}
	if err := t.rollback(ctx, id); err != nil {
		t.warnOfBlocked(ctx, id, err)
		return false
	}
	t.quit(cause)
	return true
}

// warnOfBlocked logs that this build blocks a transaction, once per transaction.
func (t *ownership[S]) warnOfBlocked(ctx context.Context, id hawser.TxnID, cause error) {
	if t.round.blocked == t.round.first {
		return
	}
	t.round.blocked = t.round.first
	t.cfg.Logger.WarnContext(ctx, "agent: this build cannot vote, so the transaction may time out; start a newer build that waits for the agent, or stop this process",
		"agent", t.cfg.Name, "txn", id.ID, "error", config.RedactError(cause.Error()))
}
