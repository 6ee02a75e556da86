// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/transient"
)

// joinCause is like errors.Join, but does not repeat a cause that err already wraps. The claim, the
// context and the step may each report the same loss.
func joinCause(cause, err error) error {
	if cause != nil && errors.Is(err, cause) {
		return causedError{cause, err}
	}
	return errors.Join(cause, err)
}

// causedError is an error that wraps its cause, possibly inside a [StepError].
type causedError struct{ cause, err error }

// Error implements error.
func (e causedError) Error() string { return e.err.Error() }

// Unwrap returns the cause separately, so that [withoutSteps] keeps it.
func (e causedError) Unwrap() []error { return []error{e.cause, e.err} }

// withoutSteps returns the part of err that no step has returned, or nil. Only that part is certain
// to concern this agent.
func withoutSteps(err error) error {
	switch e := err.(type) { //nolint:errorlint // the function walks the tree itself
	case *StepError:
		return nil
	case interface{ Unwrap() []error }:
		var own []error
		for _, part := range e.Unwrap() {
			own = append(own, withoutSteps(part))
		}
		return errors.Join(own...)
	}
	return err
}

// isLost reports whether err means that this process must claim or restore its agent again.
func isLost(err error) bool { return transient.Lost(withoutSteps(err)) }

// isPermanent reports whether a retry cannot resolve err.
func isPermanent(err error) bool { return !isLost(err) && !transient.Is(err) }

// isClaimOver reports whether the claim can no longer be used after err.
func isClaimOver(claim *client.Claim, err error) bool {
	own := withoutSteps(err)
	return claim.Err() != nil || errors.Is(own, hawser.ErrFenced) || errors.Is(own, hawser.ErrOwnershipLost) || errors.Is(own, errReclaim)
}

// stepFailure wraps the error of a step. If the step has failed because this process has lost the
// agent, the result also contains that loss.
func (t *ownership[S]) stepFailure(ctx context.Context, err error) error {
	failure := &StepError{Agent: t.cfg.Name, Err: err}
	if !transient.Lost(err) && !isAbortedFromOutside(err) {
		return failure
	}
	if cause := context.Cause(ctx); errors.Is(cause, hawser.ErrOwnershipLost) { // the ownership has ended, so confirmClaim would report the wrong cause
		return joinCause(cause, failure)
	}
	if t.isOutdated(err) {
		return errors.Join(hawser.Errorf(hawser.CodeConflict, "step", t.cfg.Name, "the agent has changed, and must be restored again"), failure)
	}
	if loss := confirmClaim(ctx, t.claim); loss != nil {
		return joinCause(loss, failure)
	}
	return failure
}

// isAbortedFromOutside reports whether err is the abort of a transaction that neither a participant nor the
// deadline has caused. A rollback to a cut aborts the transactions of its agents, and also ends their claims.
func isAbortedFromOutside(err error) bool {
	aborted, ok := errors.AsType[*hawser.TxnAbortedError](err)
	if !ok || transient.Unattended(aborted.Txn) {
		return false
	}
	return !slices.ContainsFunc(aborted.Txn.Participants, func(p hawser.TxnParticipant) bool { return p.Vote == hawser.VoteNo })
}

// isOutdated reports whether err is the rejection of one of this agent's saves, because the agent has
// a newer version or lacks a message that the save consumes.
func (t *ownership[S]) isOutdated(err error) bool {
	own := t.claim.Agent()
	if conflict, ok := errors.AsType[*hawser.ConflictError](err); ok {
		return conflict.Agent == own.ID() && conflict.Head.Number != own.Head()
	}
	e, ok := errors.AsType[*hawser.Error](err)
	return ok && e.Key == own.ID().String() && (e.Code == hawser.CodeMessageGone || e.Code == hawser.CodeRequestExpired)
}

// confirmClaim returns an error that matches hawser.ErrOwnershipLost unless the cluster confirms the
// claim. A write can be rejected before the next renewal reports the end of the claim.
func confirmClaim(ctx context.Context, claim *client.Claim) error {
	if err := claim.Err(); err != nil {
		return err
	}
	holding, err := claim.Agent().Owner(ctx)
	if slices.ContainsFunc(holding.Holders, func(h hawser.Holder) bool { return h.Token == claim.Fence().Token && !h.Ending }) {
		return nil
	}
	return &hawser.Error{Code: hawser.CodeOwnershipLost, Op: "claim", Key: claim.Agent().ID().String(), Msg: "the cluster does not confirm the claim", Err: err}
}
