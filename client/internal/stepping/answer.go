// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stepping

import "context"

type answerKey struct{}

// OnAnswerWait returns a context in which [BeginAnswerWait] calls begin.
func OnAnswerWait(ctx context.Context, begin func() (end func(), err error)) context.Context {
	return context.WithValue(ctx, answerKey{}, begin)
}

// BeginAnswerWait reports that a question was sent, and that the caller waits for the answer until
// it calls end. After an error, the caller must not wait.
func BeginAnswerWait(ctx context.Context) (end func(), err error) {
	if begin, ok := ctx.Value(answerKey{}).(func() (func(), error)); ok {
		return begin()
	}
	if scope := bindingOf(ctx, Goroutine()).scope; scope != nil {
		return scope.Step.Yield(), nil
	}
	return func() {}, nil
}
