// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser"
)

// Wait runs a long call, such as one to a model, and lets transactions change the state
// meanwhile. Without it they wait for the end of the step, and are aborted if that takes too
// long. When Wait returns, t.State has their changes:
//
//	err := t.Wait(ctx, func(ctx context.Context) (err error) {
//		answer, err = t.Effect(ctx, id, hawser.OnUnknownRetry, ask)
//		return err
//	})
//	t.State.Answers = append(t.State.Answers, string(answer))
//
// Wait saves nothing of the step. A transaction changes both the saved state and t.State (see
// [Participant]), so a step that fails afterwards runs again with its messages, and with the
// changes of the transaction alone.
//
// The call must not use the state, and of the turn's methods it uses only Effect, Ask and
// Progress. Wait returns the call's error, or why the step cannot go on.
func (t *Turn[S]) Wait(ctx context.Context, call func(context.Context) error) error {
	err := t.mayWait()
	if err != nil {
		return err
	}
	if gone := t.tenure.stepAside(t, func() { err = call(ctx) }); gone != nil {
		return errors.Join(gone, err)
	}
	return err
}

// mayWait refuses what a call within Wait must not do.
func (t *Turn[S]) mayWait() error {
	if t.tenure.turns.has(stepper) || t.tenure.ctx.Err() != nil {
		return nil //nolint:nilerr // whoever calls next says that it is over
	}
	return &hawser.Error{
		Code: hawser.CodeInvalid, Op: "step", Key: t.tenure.cfg.Name,
		Msg: "the function passed to Turn.Wait must not save or wait, because a transaction may change the state while it runs: do that after Wait returns",
	}
}

// stepAside lets transactions change the state while a step waits, and returns when the state is
// the step's again.
func (t *tenure[S]) stepAside(turn *Turn[S], wait func()) error {
	t.state = turn.State // the step may have put another one in its place
	t.isAside = true
	t.turns.give(stepper)
	wait()
	t.vitals.pause("a transaction")
	defer t.vitals.resume()
	if err := t.turns.take(t.ctx, nil, stepper); err != nil { // the step goes on after its caller's context
		return err
	}
	t.isAside = false
	if turn.State != nil && t.state != turn.State { // by a transaction
		*turn.State = *t.state // whoever has kept the pointer sees it, too
	} else {
		turn.State = t.state
	}
	return nil
}

// awaitOwn waits for a transaction that the goroutine of the steps has begun with its own agent.
func (t *tenure[S]) awaitOwn(wait func()) error {
	if t.current == nil || !t.turns.has(stepper) { // between steps, or within Wait
		wait()
		return nil
	}
	return t.stepAside(t.current, wait)
}
