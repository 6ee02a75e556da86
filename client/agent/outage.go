// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/internal/async"
)

// maxBackoff is the longest pause before a step is retried, unless a service requests a longer one.
const maxBackoff = 3 * time.Second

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

// isOutage reports whether err is an outage. After an outage, this process keeps the agent and
// retries the step.
func (r *runner[S]) isOutage(err error) bool {
	if err == nil || isLost(err) {
		return false
	}
	failure, isStep := errors.AsType[*StepError](err)
	if !isStep || !isOnly(err, failure) {
		return r.classify(err, isStep)
	}
	if failure != r.classified.failure {
		r.classified = classification{failure, r.classify(err, isStep)}
	}
	return r.classified.isOutage
}

// classification holds the result of [runner.isOutage] for the failure of a step. The result is needed
// several times, and is slow to compute.
type classification struct {
	failure  *StepError
	isOutage bool
}

func (r *runner[S]) classify(err error, isStep bool) bool {
	return r.awaitedEffect(err) != nil || r.cfg.IsTransient(err) || isStep && r.served == nil && transient.Is(err)
}

// runWithRetries runs the agent under claim. Whenever an external outage ends a step, the agent
// resumes from the last save, as it would after a crash.
func (r *runner[S]) runWithRetries(ctx, owned context.Context, claim *client.Claim) error {
	for {
		err := r.restoreAndRun(ctx, owned, claim)
		reclaim := r.reclaim
		r.reclaim = false
		_, isSaved := errors.AsType[*StepError](err) // a StepError means that all earlier steps are saved
		switch {
		case r.served != nil && r.served.givenUpFor.Load() != nil:
			return nil //nolint:nilerr // a step that was given up is no failure
		case !r.isOutage(err):
			return err
		case owned.Err() != nil:
			return joinCause(context.Cause(owned), err)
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
func (r *runner[S]) backoff(ctx, owned context.Context, claim *client.Claim, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(owned, cancel)()
	effect, reason := r.awaitedEffect(err), err.Error()
	if effect != nil {
		reason = fmt.Sprintf("the resolution of effect %q", effect.ID)
	}
	steps := r.tracker.stall(reason)
	if r.pause = min(2*r.pause, maxBackoff); r.pause == 0 || steps != r.stepsAtBackoff {
		r.pause = firstPause
	}
	if r.stepsAtBackoff = steps; r.stalled != err.Error() {
		r.stalled = err.Error()
		r.emit(Event{Kind: Stalled, Err: err})
	}
	retryAt := time.Now().Add(max(backoffAfter(err, withJitter(r.pause)), transient.RetryAfter(err)))
	if _, isStep := errors.AsType[*StepError](err); isStep && effect == nil && ctx.Err() == nil {
		r.reportRetriedError(ctx, claim, err)
	}
	if async.Sleep(ctx, time.Until(retryAt)) && effect != nil {
		r.awaitResolution(ctx, claim, effect)
	}
}

// halfOpenPause caps the pause while a circuit breaker's trial call is in flight.
const halfOpenPause = 500 * time.Millisecond

// backoffAfter returns the pause after err. If an open circuit breaker rejected the call, the pause
// ends when the breaker allows the next call, so that the two delays do not add up.
func backoffAfter(err error, pause time.Duration) time.Duration {
	until, isOpen := transient.OpenUntil(err)
	switch {
	case !isOpen:
		return pause
	case until.IsZero():
		return min(pause, halfOpenPause)
	}
	return min(pause, max(time.Until(until), firstPause))
}

// recover saves the results of earlier steps after an outage has ended a step. The failed step's
// changes are discarded: transactions and the next step start from the saved state.
func (t *ownership[S]) recover(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	return t.saveFinished(ctx)
}

// stall waits until a step that failed with err should be retried. If all earlier steps are saved,
// the step does not hold the state lock during the wait, so transactions may change the state. In
// that case stall reacquires the lock before it returns.
func (t *ownership[S]) stall(ctx, owned context.Context, err error) error {
	t.backoff(ctx, owned, t.claim, err)
	if t.lock.heldBy(stepHolder) {
		return err
	}
	return errors.Join(err, t.lock.acquire(owned, ctx.Done(), stepHolder))
}

// resolutionPoll is the interval at which an unknown effect is polled.
const resolutionPoll = time.Second

// errReclaim makes the runner stop the agent, release its claim and acquire a new claim. The
// cluster refuses to resolve an effect while the claim that began the effect is held.
var errReclaim = errors.New("the claim is released so that an effect can be resolved")

// awaitedEffect returns the effect whose unknown outcome caused err, if Run should wait for that
// effect to be resolved. Otherwise it returns nil.
func (r *runner[S]) awaitedEffect(err error) *hawser.Effect {
	if unknown, ok := errors.AsType[*hawser.UnknownEffectError](err); ok && r.cfg.WaitForResolution && !unknown.Skipped {
		return &unknown.Effect
	}
	return nil
}

// awaitResolution waits until the effect is no longer open, or until ctx ends.
//
// The cluster refuses to resolve an effect as long as the claim that began the effect is held. In
// that case awaitResolution sets r.reclaim and returns. It first lets the other effects finish,
// because the cluster would reject their results under a new claim.
func (r *runner[S]) awaitResolution(ctx context.Context, claim *client.Claim, effect *hawser.Effect) {
	token := claim.Fence().Token
	_, epoch := hawser.SplitToken(token)
	journal := r.client.Agent(effect.Agent.Name)
	for {
		e, err := journal.ShowEffect(ctx, effect.ID)
		switch {
		case transient.Is(err):
		case err != nil || e.State != hawser.EffectOpen:
			return // when the step runs again, it will find the effect's outcome or get the same error
		case journal.ID() == claim.Agent().ID() && e.Epoch == epoch && !e.Inherited && r.reclaimed != token && !r.tracker.hasEffects():
			r.reclaim, r.reclaimed = true, token // release and reacquire each claim at most once, because under "hawser agent run" the same claim is returned every time
			return
		}
		if !async.Sleep(ctx, resolutionPoll) {
			return
		}
	}
}

// replacementTimeout is the time that an operator has to restore an archive into the new cluster.
const replacementTimeout = 15 * time.Second

const replacedText = `the cluster was replaced ("hawser dev" keeps nothing without --data-dir)`

// replacement detects that the local development cluster was replaced by a new one. A remote
// cluster never counts as replaced, because restoring it may take hours.
type replacement struct{ since time.Time }

// isFinal reports whether the program should end because its cluster was replaced. The caller
// passes it the error of each attempt.
func (r *replacement) isFinal(err error) bool {
	switch {
	case !isReplaced(err):
		r.since = time.Time{}
		return false
	case r.since.IsZero():
		r.since = time.Now()
	}
	return time.Since(r.since) >= replacementTimeout
}

// isReplaced reports whether err indicates that an endpoint on this machine belongs to another
// cluster, and that the client has no other endpoint left.
func isReplaced(err error) bool {
	e, ok := errors.AsType[*hawser.Error](err)
	if !ok || e.Code != hawser.CodeWrongCluster {
		return false
	}
	host, _, _ := net.SplitHostPort(e.Key)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
