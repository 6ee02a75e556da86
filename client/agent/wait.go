// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser"
)

// Wait runs a long call, such as a model call, and lets transactions change the state while it
// runs. Without Wait, transactions block until the step ends and are aborted if that takes too
// long. When Wait returns, t.State includes their changes:
//
//	err := t.Wait(ctx, func(ctx context.Context) (err error) {
//		answer, err = client.EffectJSON(ctx, t, id, hawser.OnUnknownRetry, ask)
//		return err
//	})
//	t.State.Answers = append(t.State.Answers, answer)
//
// Wait does not save the step's changes. A transaction changes both the saved state and t.State
// (see [Participant]). If the step fails later, it runs again with the same messages, from a state
// that includes only the transaction's changes.
//
// The maps, slices and pointers that the step took from the state stay valid, unless a commit has
// changed their content. Fields that JSON omits keep their values too, so keep caches outside the state.
//
// The first committer wins. If the step changes a field that a commit has changed during a wait, or writes
// to a part that a commit has replaced, the step is not saved, and runs again from the saved state. That is
// no failure, but a second conflict in a row causes a backoff. So that it finishes, the repeat withholds its
// votes in Wait for up to 5 s in all, except while it waits for an answer or a transaction. A transaction
// with which the repeat may pay again is not sent, and fails with [hawser.ErrInvalid].
//
// The call must not access the state, and must not use any method of the turn except Effect, Ask,
// Stream and Progress. Wait returns the call's error, or the reason that the step cannot continue.
func (t *Turn[S]) Wait(ctx context.Context, call func(context.Context) error) error {
	err := t.checkNotWaiting()
	if err != nil {
		return err
	}
	if lost := t.ownership.waitUnlocked(t, false, func() { err = call(ctx) }); lost != nil {
		return joinCause(lost, err)
	}
	return err
}

// checkNotWaiting returns an error if it is called from a function that was passed to Wait.
func (t *Turn[S]) checkNotWaiting() error {
	if t.ownership.lock.heldBy(stepHolder) || t.ownership.ctx.Err() != nil {
		return nil //nolint:nilerr // this process no longer owns the agent, which the caller's next operation will report
	}
	return &hawser.Error{
		Code: hawser.CodeInvalid, Op: "step", Key: t.ownership.cfg.Name,
		Msg: "the function passed to Turn.Wait must not save or wait, because a transaction may change the state while it runs: do that after Wait returns",
	}
}

// waitUnlocked releases the state lock while wait runs, so that transactions can change the state.
// It returns once the step holds the lock again. isOpening is set for the step's opening wait for a
// message, after which the step may change the fields that transactions have changed.
func (t *ownership[S]) waitUnlocked(turn *Turn[S], isOpening bool, wait func()) error {
	turn.hasBegun = turn.hasBegun || !isOpening
	t.state = turn.State // the step may have assigned a new pointer to turn.State
	t.stepWaiting = true
	endWithholding := turn.withholding.unlock(t.lock)
	wait()
	endWithholding()
	t.tracker.pause(aTransaction)
	defer t.tracker.resume()
	if err := t.relock(); err != nil {
		return err
	}
	t.stepWaiting = false
	if turn.State != nil && t.state != turn.State { // a transaction replaced the state
		if isOpening {
			t.overlap.Accept()
		} else if c, found := t.overlap.Resume(turn.State, t.state); found {
			turn.noteConflict(c)
		}
		*turn.State = *t.state // overwrite the value instead of replacing the pointer, because the step may have kept a copy of the pointer
	} else {
		turn.State = t.state
	}
	return nil
}

// relock returns the state lock to a step. It ignores the caller's context, because the step continues
// after that context ends. If a transaction keeps the lock long after Run was stopped, relock ends the
// ownership, and the next owner completes the transaction.
func (t *ownership[S]) relock() error {
	if t.lock.heldBy(stepHolder) { // the step has withheld its votes
		return context.Cause(t.ctx)
	}
	if err := t.lock.acquire(t.ctx, t.stopping, stepHolder); !errors.Is(err, ErrStopping) {
		return err
	}
	if err := t.lock.acquire(t.ctx, t.interrupted(), stepHolder); !errors.Is(err, ErrStopping) {
		return err
	}
	defer time.AfterFunc(max(t.cfg.Grace, releaseTimeout), func() { t.quit(ErrStopping) }).Stop()
	return t.lock.acquire(t.ctx, nil, stepHolder)
}

// awaitOwn waits for a transaction that the step goroutine started and in which this agent itself
// is a participant.
func (t *Turn[S]) awaitOwn(wait func()) error {
	if !t.ownership.lock.heldBy(stepHolder) { // the caller is inside Wait
		wait()
		return nil
	}
	return t.ownership.waitUnlocked(t, false, wait)
}
