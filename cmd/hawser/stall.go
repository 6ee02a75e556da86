// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
)

// errStalled is the cancellation cause for a stalled stream.
var errStalled = errors.New("the stream stands still")

// stallWatch cancels a context if an operation makes no progress for too long.
type stallWatch struct {
	limit  time.Duration
	timer  *time.Timer
	cancel context.CancelCauseFunc
	rests  atomic.Bool
}

// watchStall returns a context and a running timer that cancels the context after limit without
// progress.
func watchStall(ctx context.Context, limit time.Duration) (context.Context, *stallWatch) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, &stallWatch{limit: limit, cancel: cancel, timer: time.AfterFunc(limit, func() {
		cancel(fmt.Errorf("%w: nothing moved for %s", errStalled, limit))
	})}
}

// moved records progress and restarts the timer.
func (w *stallWatch) moved() { w.timer.Reset(w.limit) }

// rest stops the timer until resume is called.
func (w *stallWatch) rest() {
	w.rests.Store(true)
	w.timer.Stop()
}

// wait restarts the timer if it is paused.
func (w *stallWatch) wait() {
	if w.rests.Swap(false) {
		w.timer.Reset(w.limit)
	}
}

// end stops the timer and cancels the context.
func (w *stallWatch) end() {
	w.timer.Stop()
	w.cancel(nil)
}

// stalled wraps err in an unavailable error if a [StallTimer] canceled ctx. Otherwise it returns
// err unchanged.
func stalled(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); errors.Is(cause, errStalled) {
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: "stream", Err: errors.Join(cause, err)}
	}
	return err
}
