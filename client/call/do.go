// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call

import "context"

// Option adjusts one call.
type Option func(o *options)

// options holds the settings of one call. idempotent allows the call to execute twice, noHedge
// forbids concurrent attempts, and noRetry forbids a retry after any error.
type options struct{ twice, alone, once bool }

// Idempotent declares that the call can safely execute twice. The call is then retried even if its
// outcome is unknown, and may be hedged.
func Idempotent() Option { return func(o *options) { o.twice = true } }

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
	defer t.underWay.Add(-1)
	w := &work{policy: p, target: t, opts: o, caller: ctx, f: f}
	switch {
	case ctx.Err() != nil: // outcome reports the context's error
	case t.breaker.refuses():
		w.reason = ErrOpen
	default:
		t.budget.deposit()
		w.do() //nolint:contextcheck // w holds the caller's context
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
