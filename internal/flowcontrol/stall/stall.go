// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package stall cancels an operation that makes no progress, without limiting its total duration.
package stall

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
)

// errStalled is the cancellation cause for a stalled stream.
var errStalled = errors.New("the stream has stalled")

// Timer cancels a context if an operation makes no progress for too long.
type Timer struct {
	limit  time.Duration
	timer  *time.Timer
	cancel context.CancelCauseFunc
	paused atomic.Bool
}

// WithTimeout returns a context and a running timer that cancels the context after limit without
// progress.
func WithTimeout(ctx context.Context, limit time.Duration) (context.Context, *Timer) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, &Timer{limit: limit, cancel: cancel, timer: time.AfterFunc(limit, func() {
		cancel(fmt.Errorf("%w: no progress for %s", errStalled, limit))
	})}
}

// Reset records progress and restarts the timer.
func (w *Timer) Reset() { w.timer.Reset(w.limit) }

// Pause stops the timer until Resume is called.
func (w *Timer) Pause() {
	w.paused.Store(true)
	w.timer.Stop()
}

// Resume restarts the timer if it is paused.
func (w *Timer) Resume() {
	if w.paused.Swap(false) {
		w.timer.Reset(w.limit)
	}
}

// Stop stops the timer and cancels the context.
func (w *Timer) Stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// Wrap wraps err in an unavailable error if a [Timer] canceled ctx. Otherwise it returns
// err unchanged.
func Wrap(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); errors.Is(cause, errStalled) {
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: "stream", Err: errors.Join(cause, err)}
	}
	return err
}
