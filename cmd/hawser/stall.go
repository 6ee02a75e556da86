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

// errStalled ends a stream that stands still.
var errStalled = errors.New("the stream stands still")

// stallWatch ends a context when something was waited for too long.
type stallWatch struct {
	limit  time.Duration
	timer  *time.Timer
	cancel context.CancelCauseFunc
	rests  atomic.Bool
}

// watchStall returns a context and what ends it; the wait begins now.
func watchStall(ctx context.Context, limit time.Duration) (context.Context, *stallWatch) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, &stallWatch{limit: limit, cancel: cancel, timer: time.AfterFunc(limit, func() {
		cancel(fmt.Errorf("%w: nothing moved for %s", errStalled, limit))
	})}
}

// moved begins the wait anew.
func (w *stallWatch) moved() { w.timer.Reset(w.limit) }

// rest says that nothing is waited for until wait is called.
func (w *stallWatch) rest() {
	w.rests.Store(true)
	w.timer.Stop()
}

// wait begins a wait unless there is one.
func (w *stallWatch) wait() {
	if w.rests.Swap(false) {
		w.timer.Reset(w.limit)
	}
}

// end ends the context.
func (w *stallWatch) end() {
	w.timer.Stop()
	w.cancel(nil)
}

// stalled says in err that it is because the stream stood still, if it is.
func stalled(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); errors.Is(cause, errStalled) {
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: "stream", Err: errors.Join(cause, err)}
	}
	return err
}
