// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package call makes calls to models, tools and other agents survive failures on the other side.
// It has timeouts, retries, circuit breakers, and limits on concurrent calls and on retries.
//
//	p, err := call.New(call.Config{})
//	answer, err := call.Do(ctx, p, "model", func(ctx context.Context) (string, error) { return ask(ctx, question) })
//
// Use one [Policy] for all calls of a process. Each target gets its own breaker, bulkhead and rate
// limit. [Policy.Transport] and [Policy.UnaryInterceptor] apply the policy to HTTP and gRPC clients.
//
// # Retries
//
// Every error has a [Class]:
//
//   - [ClassPermanent]: the policy does not retry.
//   - [ClassTransient]: the call was not executed. The policy retries after a pause that doubles, with jitter.
//   - [ClassUnknown]: the call may have been executed. The policy retries, after the plain pause,
//     only if the caller marks the call as [Idempotent].
//
// An unmarked error gets the class of its HTTP status or gRPC code, and is otherwise unknown. The
// pause is at least as long as the target requests with Retry-After, up to [Config].MaxDelay.
//
// Make a call that must not run twice an effect: see docs/effects.md.
//
// # Breakers
//
// A success and a permanent error count for the target, and all other errors count against it. An
// attempt does not count if the caller ends it, the policy refuses it, it panics, or it began before the
// breaker last changed its state. When the time of an open breaker is over, the breaker lets one attempt
// through, and the result closes or reopens it. If that attempt does not count, the next attempt decides.
// With [Config].Shared, such as a [Board], a breaker that opens in one instance opens in the other instances too.
//
// # Results
//
// Do returns an answer or an *[Error]. The error has the number of attempts, the error of the last
// attempt, and the reason why no further attempt was made: [ErrOpen], [ErrFull], [ErrRate], [ErrBudget],
// or the end of the caller's context. The reason is empty if the last attempt's error ended the call.
// With zero attempts, nothing was sent.
//
// Only a [Board] runs between calls, until it is closed. A hedge runs in a goroutine that ends when
// its function returns.
//
// Retries, hedges, bulkheads, rate limits and the window that counts failures come from failsafe-go.
// The states of a breaker and the retry budget are this package's own.
package call
