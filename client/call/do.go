// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime/debug"
	"sync"
	"time"

	"github.com/failsafe-go/failsafe-go"
	"github.com/failsafe-go/failsafe-go/bulkhead"
	"github.com/failsafe-go/failsafe-go/hedgepolicy"
	"github.com/failsafe-go/failsafe-go/ratelimiter"
	"github.com/failsafe-go/failsafe-go/retrypolicy"

	"github.com/hawserdb/hawser/client/internal/transient"
)

// Option adjusts one call.
type Option func(o *options)

// options holds the settings of one call. idempotent allows the call to execute twice, noHedge
// forbids concurrent attempts, and noRetry forbids a retry after any error.
type options struct{ idempotent, noHedge, noRetry bool }

// Idempotent declares that the call can safely execute twice. The call is then retried even if its
// outcome is unknown, and may be hedged.
func Idempotent() Option { return func(o *options) { o.idempotent = true } }

// Do calls the named target. It calls f up to Config.Attempts times in sequence. Each attempt has
// its own context, and f must return promptly when that context ends, because nothing else stops
// it. With Config.Hedge and [Idempotent], two calls of f may run concurrently, and the second runs
// in a goroutine that can outlive Do. The slower result is discarded. If f panics, Do panics.
//
// Every error is an *[Error]. If the caller's context ended the call, the error matches
// context.Canceled or context.DeadlineExceeded, and the context's cause.
func Do[T any](ctx context.Context, p *Policy, name string, f func(ctx context.Context) (T, error), opts ...Option) (result T, err error) {
	var o options
	for _, opt := range opts {
		opt(&o)
	}
	got, err := p.do(ctx, name, o, func(ctx context.Context) (any, error) { return f(ctx) })
	result, _ = got.(T) // a nil interface yields the zero value
	return result, err
}

func (p *Policy) do(ctx context.Context, name string, o options, f func(ctx context.Context) (any, error)) (any, error) {
	t := p.enter(name)
	if t == nil {
		return nil, &Error{Target: name, Reason: ErrFull}
	}
	defer t.inFlight.Add(-1)
	w := &execution{policy: p, target: t, opts: o, caller: ctx, f: f}
	switch {
	case ctx.Err() != nil: // make no attempt; w.outcome returns the context's error
	case t.breaker.refuses():
		w.reason = ErrOpen
	default:
		t.budget.deposit()
		w.do() //nolint:contextcheck // do takes the caller's context from the field w.caller
	}
	return w.outcome()
}

// DoOr is like [Do], but if the call fails it passes the error to fallback and returns fallback's
// result. It does not call fallback if ctx has ended.
func DoOr[T any](
	ctx context.Context, p *Policy, name string, f func(ctx context.Context) (T, error), fallback func(ctx context.Context, err error) (T, error), opts ...Option,
) (T, error) {
	result, err := Do(ctx, p, name, f, opts...)
	if err == nil || ctx.Err() != nil {
		return result, err
	}
	return fallback(ctx, err)
}

// retryError asks failsafe-go's retry policy for another round, after a pause equal to its value.
// The error of the failed attempt is stored in the execution.
type retryError time.Duration

// Error implements error.
func (a retryError) Error() string { return fmt.Sprintf("retry after %v", time.Duration(a)) }

// errAttemptInFlight makes failsafe-go's hedge policy wait, because another attempt of the same
// round is still running.
var errAttemptInFlight = errors.New("another attempt is in progress")

func newRetries() failsafe.Policy[any] {
	return retrypolicy.NewBuilder[any]().HandleErrorTypes(retryError(0)).WithMaxRetries(-1).
		WithDelayFunc(func(e failsafe.ExecutionAttempt[any]) time.Duration {
			pause, _ := errors.AsType[retryError](e.LastError())
			return time.Duration(pause)
		}).ReturnLastFailure().Build()
}

func newHedge(after time.Duration) failsafe.Policy[any] {
	return hedgepolicy.NewBuilderWithDelay[any](after).CancelIf(func(_ any, err error) bool { return err == nil }).Build()
}

// execution is the state of one call. A call consists of rounds, and each round is one attempt and
// its optional hedge.
type execution struct {
	policy *Policy
	target *target
	opts   options
	caller context.Context //nolint:containedctx // the caller's context; its cancellation does not count against the target
	f      func(ctx context.Context) (any, error)

	mu       sync.Mutex // guards the fields below, because hedged attempts run concurrently
	attempts int        // attempts made so far
	result   any        // result of the first successful attempt
	success  bool
	last     error // error of the last failed attempt
	reason   error // reason for giving up
	panicked error // set if the caller's function panicked in a goroutine that the hedge policy started
	// The fields below describe the current round, which is one attempt and its optional hedge.
	rounds  int   // number of the round
	running int   // attempts in flight
	failure error // error of the last failed attempt, or nil
	refused error // why an attempt was rejected, or nil
}

// do runs the call. It uses the retry policy of failsafe-go only if the first round of attempts
// needs a retry.
func (w *execution) do() {
	next := w.round()
	if next == nil {
		return
	}
	_ = failsafe.With(w.policy.retries).WithContext(w.caller).Run(func() error {
		if err := next; err != nil {
			next = nil
			return err
		}
		return w.round()
	})
}

// round runs one attempt, and a concurrent hedged attempt if the policy starts one. It returns a
// retryError if another round should follow, and nil otherwise.
func (w *execution) round() error {
	w.mu.Lock()
	w.rounds++
	w.failure, w.refused = nil, nil
	w.mu.Unlock()
	if w.target.hedge == nil || !w.opts.idempotent || w.opts.noHedge {
		_ = w.try(w.caller, false)
		return w.next()
	}
	_ = failsafe.With(w.target.hedge).WithContext(w.caller).RunWithExecution(func(exec failsafe.Execution[any]) error {
		defer w.catch()
		return w.try(exec.Context(), exec.IsHedge())
	})
	return w.next()
}

// catch recovers a panic and stores it for the goroutine that called Do. A panic in a hedge's
// goroutine would otherwise crash the process.
func (w *execution) catch() {
	v := recover()
	if v == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if err, ok := v.(error); ok {
		w.panicked = fmt.Errorf("%w\n\n%s", err, debug.Stack())
	} else {
		w.panicked = fmt.Errorf("%v\n\n%s", v, debug.Stack())
	}
}

// try runs an attempt if the limits allow one. It returns errAttemptInFlight while another attempt of the
// round may still succeed.
func (w *execution) try(ctx context.Context, hedge bool) (err error) {
	w.mu.Lock()
	w.running++
	w.mu.Unlock()
	refused := w.admitAndRun(ctx, hedge)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running--
	if refused != nil {
		w.refused = refused
	}
	if w.running > 0 && !w.success && w.panicked == nil {
		return errAttemptInFlight
	}
	return nil
}

// admitAndRun runs an attempt if the target's limits and the budget allow it, and otherwise returns
// the reason. The attempt's result is stored in w.
func (w *execution) admitAndRun(ctx context.Context, hedge bool) (refused error) {
	t := w.target
	maxWait := max(t.cfg.MaxWait, 0) // the library treats -1 as no timeout
	t.busy.Add(1)
	defer t.busy.Add(-1)
	if err := t.slots.AcquirePermitWithMaxWait(ctx, maxWait); err != nil {
		return refusal(err)
	}
	defer t.slots.ReleasePermit()
	if t.rate != nil {
		if err := t.rate.AcquirePermitWithMaxWait(ctx, maxWait); err != nil {
			return refusal(err)
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if hedge && !t.budget.take() {
		return ErrBudget
	}
	generation, ok := t.breaker.enter()
	if !ok {
		return ErrOpen
	}
	v := undecided // if the attempt panics, the breaker counts neither a success nor a failure
	defer func() { t.breaker.leave(generation, v) }()
	v = w.attempt(ctx)
	return nil
}

// refusal converts the errors of failsafe-go's bulkhead and rate limiter to ErrFull and ErrRate.
func refusal(err error) error {
	switch {
	case errors.Is(err, bulkhead.ErrFull):
		return ErrFull
	case errors.Is(err, ratelimiter.ErrExceeded):
		return ErrRate
	}
	return err
}

// attempt calls the user's function once. ctx ends when the caller's context ends, or when a
// concurrent hedged attempt succeeds first.
func (w *execution) attempt(ctx context.Context) verdict {
	w.mu.Lock()
	w.attempts++
	repeated := w.attempts > 1
	w.mu.Unlock()
	w.target.attempts.Add(1)
	if repeated {
		w.target.repeats.Add(1)
	}
	bounded, cancel := context.WithTimeoutCause(ctx, w.target.cfg.Timeout, ErrTimeout)
	defer cancel()
	result, err := w.f(bounded)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case err == nil:
		if !w.success {
			w.result, w.success = result, true
		}
		return healthy
	case w.caller.Err() != nil:
		if !errors.Is(w.ended(), err) { // record err only if the context's error does not already include it
			w.last = err
		}
		return undecided
	case ctx.Err() != nil:
		return undecided
	case bounded.Err() != nil:
		err = timeoutError(err)
	}
	w.last, w.failure = err, err
	if w.policy.Class(err) == ClassPermanent {
		return healthy
	}
	return unhealthy
}

// timeoutError returns the error for an attempt that exceeded its timeout.
func timeoutError(err error) error {
	if err.Error() == context.DeadlineExceeded.Error() || errors.Is(err, ErrTimeout) {
		return ErrTimeout // err only reports the timeout too, so do not wrap it
	}
	return fmt.Errorf("%w: %w", ErrTimeout, err)
}

// next decides whether another round of attempts follows. If one does, next returns a retryError.
// Otherwise it sets w.reason and returns nil.
func (w *execution) next() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.failure
	switch {
	case w.success || w.panicked != nil || w.caller.Err() != nil:
	case err == nil:
		w.reason = w.refused
	case w.rounds >= w.target.cfg.Attempts || !w.isRetryable(err):
	case w.target.breaker.refuses():
		w.reason = ErrOpen
	case !w.target.budget.take():
		w.reason = ErrBudget
	default:
		return retryError(w.target.cfg.pause(w.rounds, err))
	}
	return nil
}

// isRetryable reports whether another attempt is allowed after err.
func (w *execution) isRetryable(err error) bool {
	if w.opts.noRetry {
		return false
	}
	class := w.policy.Class(err)
	return class == ClassTransient || class == ClassUnknown && w.opts.idempotent
}

// pause returns the backoff after the given number of rounds. err is the last round's error.
func (c *Config) pause(rounds int, err error) time.Duration {
	d := min(float64(c.Delay)*math.Pow(c.Factor, float64(rounds-1)), float64(c.MaxDelay))
	d *= 0.5 + rand.Float64() //nolint:gosec // jitter needs no secure randomness
	return max(time.Duration(min(d, float64(c.MaxDelay))), min(transient.RetryAfter(err), c.maxAsked))
}

// outcome returns the result of the call. A successful result is used even if the caller's context
// has ended.
func (w *execution) outcome() (any, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.panicked != nil {
		panic(w.panicked)
	}
	if w.success {
		return w.result, nil
	}
	e := &Error{Target: w.target.name, Attempts: w.attempts, Reason: w.reason, Err: w.last}
	if w.last != nil {
		e.class = w.policy.Class(w.last)
	}
	if end := w.ended(); end != nil {
		e.Reason = end
	}
	if errors.Is(e.Reason, ErrOpen) {
		_, e.Until = w.target.breaker.now()
	}
	w.target.failed.Add(1)
	if w.attempts == 0 {
		w.target.refused.Add(1)
	}
	if errors.Is(e.Reason, ErrBudget) {
		w.target.overBudget.Add(1)
	}
	return nil, e
}

// ended returns the error of the caller's context together with its cause, or nil if the context
// has not ended.
func (w *execution) ended() error {
	err, cause := w.caller.Err(), context.Cause(w.caller)
	if err == nil || errors.Is(cause, err) {
		return cause
	}
	return fmt.Errorf("%w: %w", err, cause)
}
