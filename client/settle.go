// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
)

// resolvePending queries the outcome of the handle's unresolved write, if there is one. If the write was
// executed, the position moves to its result. Otherwise the position stays and the write remains
// unresolved. If it arrives later, it has the same condition as the next write, so only one of them
// is executed.
//
// An error means that the query failed, and that the operation op was not sent.
func (a *Agent) resolvePending(ctx context.Context, op string) error {
	open := a.position().pending
	if open == nil {
		return nil
	}
	out, err := a.client.outcome(ctx, *open)
	switch {
	case err == nil:
	case hawser.CodeOf(err).Retry() == hawser.RetryNever && !isLocalError(err):
		// The outcome can never be determined, for example because the cluster was restored. Rely
		// on the condition of the next write.
		a.clearPending()
		return nil
	default:
		return &hawser.Error{
			Code: hawser.CodeOf(err), Op: op, Key: a.id.String(),
			Msg: fmt.Sprintf("nothing was sent, because the outcome of the previous %s is still unknown", open.Kind), Err: err,
		}
	}
	switch out.State {
	case OutcomeDone:
		a.applyOutcome(*open, out)
	case OutcomeExpired:
		a.clearPending()
	case OutcomeNotDone:
	}
	return nil
}

// applyOutcome moves the position to the result of the write open.
func (a *Agent) applyOutcome(open hawser.RequestID, out Outcome) {
	if !open.Kind.MakesVersion() {
		a.setPosition(position{seen: out.Number, generation: out.Generation})
		return
	}
	a.setPosition(positionAt(out.Version, out.Generation))
}

func (a *Agent) clearPending() {
	p := a.position()
	p.pending = nil
	a.setPosition(p)
}

// isLocalError reports whether err comes from the caller's context or a closed client, rather than from
// the cluster.
func isLocalError(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, errClosed)
}
