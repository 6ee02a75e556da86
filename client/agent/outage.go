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

// maxRest is the longest pause before a step is done again, unless a service requests more.
const maxRest = 3 * time.Second

// IsTransient reports whether a step that failed with err may succeed later: errors of the
// network, timeouts, answers of gRPC and of the store that say that somebody is away or
// overloaded, HTTP statuses such as 429 and 503 in the fields or the text of an error, and every
// error of [client/call] that is not permanent. So are the errors of
// a message or a transaction for an agent that has not started, and of a transaction that was
// aborted because a participant was away or busy.
//
// [client/call]: https://pkg.go.dev/github.com/hawserdb/hawser/client/call
func IsTransient(err error) bool { return transient.Outage(err) || transient.Partner(err) }

// isOutage reports whether the agent is kept, and its step done again, after err.
func (r *runner[S]) isOutage(err error) bool {
	return err != nil && !transient.Lost(err) && (r.awaitedEffect(err) != nil || r.cfg.IsTransient(err))
}

// persist uses the ownership, and goes on from the last save whenever an outage of others
// has ended a step, as after a crash.
func (r *runner[S]) persist(ctx, owned context.Context, claim *client.Claim) error {
	for {
		err := r.use(ctx, owned, claim)
		reclaim := r.reclaim
		r.reclaim = false
		_, isSaved := errors.AsType[*StepError](err) // all but the step that has failed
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

// rest waits after a failure, longer each time that no step was done since the last one. It waits
// at least as long as the service has requested, or until an unknown effect is resolved.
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

// trialTime is the pause while a breaker lets one call through to see how it goes.
const trialTime = 500 * time.Millisecond

// restAfter returns the pause after an error. After a call that an open breaker refused it is
// over when the breaker lets one through, for the two would add up.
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

// recover follows a step that an outage has ended: what the steps before it came to is
// saved. What the step has done to the state nobody sees: transactions go on from the saved
// state, and so does the next step.
func (t *tenure[S]) recover(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, releaseTime)
	defer cancel()
	return t.saveFinished(ctx)
}

// stall waits until the step is to be done again. If the steps before it are saved,
// transactions change it meanwhile, and stall ends between two of them.
func (t *tenure[S]) stall(ctx, owned context.Context, err error) error {
	t.rest(ctx, owned, t.claim, err)
	if t.turns.has(stepper) {
		return err
	}
	return errors.Join(err, t.turns.take(owned, ctx.Done(), stepper))
}
