// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/internal/async"
)

// maxBackoff is the longest pause before a step is retried, unless a service requests a longer one.
const maxRest = 3 * time.Second

// IsTransient reports whether a step that failed with err may succeed later. It returns true for:
//   - network errors and timeouts
//   - errors from gRPC or the store that indicate an unavailable or overloaded server
//   - HTTP statuses such as 429 and 503 in the fields or the text of an error
//   - every error of [client/call] that is not permanent
//   - errors of a message or transaction for an agent that has not started
//   - errors of a transaction that was aborted because a participant was unavailable or busy
//
// [client/call]: https://pkg.go.dev/github.com/hawserdb/hawser/client/call
func IsTransient(err error) bool { return transient.Outage(err) || transient.Partner(err) }

// isOutage reports whether this process keeps the agent and retries the step after err.
func (r *runner[S]) isOutage(err error) bool {
	return err != nil && !transient.Lost(err) && (r.awaitedEffect(err) != nil || r.cfg.IsTransient(err))
}

// runWithRetries runs the agent under claim. Whenever an external outage ends a step, it resumes
// from the last save, as it would after a crash.
func (r *runner[S]) persist(ctx, owned context.Context, claim *client.Claim) error {
	for {
		err := r.use(ctx, owned, claim)
		reclaim := r.reclaim
		r.reclaim = false
		_, isSaved := errors.AsType[*StepError](err) // everything except the failed step is saved
		switch {
		case !r.isOutage(err):
			return err
		case owned.Err() != nil:
			return errors.Join(context.Cause(owned), err)
		case ctx.Err() != nil && isSaved:
			return nil
		case ctx.Err() != nil:
			return err
		case reclaim:
			return errReclaim
		}
	}
}

// backoff waits after a failure. The pause doubles if no step has completed since the previous
// failure. backoff waits at least as long as the service requested, or until an unknown effect is
// resolved.
func (r *runner[S]) rest(ctx, owned context.Context, claim *client.Claim, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(owned, cancel)()
	effect, reason := r.awaitedEffect(err), err.Error()
	if effect != nil {
		reason = fmt.Sprintf("the resolution of effect %q", effect.ID)
	}
	steps := r.vitals.stall(reason)
	if r.pause = min(2*r.pause, maxRest); r.pause == 0 || steps != r.rested {
		r.pause = firstPause
	}
	if r.rested = steps; r.stalled != err.Error() {
		r.stalled = err.Error()
		r.tell(Event{Kind: Stalled, Err: err})
	}
	pause := max(restAfter(err, r.pause/2+rand.N(r.pause/2+1)), transient.RetryAfter(err))
	if async.Sleep(ctx, pause) && effect != nil {
		r.awaitResolution(ctx, claim, effect)
	}
}

// halfOpenPause caps the pause while a circuit breaker's trial call is in flight.
const trialTime = 500 * time.Millisecond

// backoffAfter returns the pause after err. If an open circuit breaker rejected the call, the pause
// ends when the breaker allows the next call, so that the two delays do not add up.
func restAfter(err error, pause time.Duration) time.Duration {
	until, isOpen := transient.OpenUntil(err)
	switch {
	case !isOpen:
		return pause
	case until.IsZero():
		return min(pause, trialTime)
	}
	return min(pause, max(time.Until(until), firstPause))
}

// recover saves the results of earlier steps after an outage has ended a step. The failed step's
// changes are discarded: transactions and the next step start from the saved state.
func (t *tenure[S]) recover(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, releaseTime)
	defer cancel()
	return t.saveFinished(ctx)
}

// stall waits until the step should be retried. If the earlier steps are saved, transactions may
// change the state during the wait, and stall returns only when none of them holds the state lock.
func (t *tenure[S]) stall(ctx, owned context.Context, err error) error {
	t.rest(ctx, owned, t.claim, err)
	if t.turns.has(stepper) {
		return err
	}
	return errors.Join(err, t.turns.take(owned, ctx.Done(), stepper))
}
