// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/watchdog"
)

// recovering returns a participant whose callbacks return an error instead of panicking, so that one agent
// cannot end a worker.
func (p Participant[S]) recovering(logger *slog.Logger) Participant[S] {
	safe := p
	safe.Prepare = func(ctx context.Context, state *S, req client.TxnRequest) (_ *S, err error) {
		defer recoverCallback(logger, "Prepare", &err)
		return p.Prepare(ctx, state, req)
	}
	if p.Commit != nil {
		safe.Commit = func(ctx context.Context, id hawser.TxnID, version uint64) (err error) {
			defer recoverCallback(logger, "Commit", &err)
			return p.Commit(ctx, id, version)
		}
	}
	if p.Rollback != nil {
		safe.Rollback = func(ctx context.Context, id hawser.TxnID) (err error) {
			defer recoverCallback(logger, "Rollback", &err)
			return p.Rollback(ctx, id)
		}
	}
	return safe
}

// recoverCallback turns a panic into an error. Only the log gets the stack trace, because other callers
// can read the error.
func recoverCallback(logger *slog.Logger, name string, err *error) {
	if p := recover(); p != nil {
		logger.Warn("serve: a callback has panicked", "callback", name, "stack", string(debug.Stack()))
		*err = fmt.Errorf("panic in %s: %v", name, p)
	}
}

// watchCallbacks releases a served participant if a callback exceeds Config.StepLimit before stop is called.
func (r *runner[S]) watchCallbacks() (stop func()) {
	limit := cmp.Or(r.cfg.StepLimit, watchdog.Long)
	if r.served == nil || r.cfg.Participant.Prepare == nil || limit < 0 {
		return func() {}
	}
	overdue := func() string { return r.tracker.callbacks.Overdue(limit) }
	return watchForHang(overdue, func(problem string) {
		r.served.end(errors.New(problem))
		r.served.freeVoteSlot()
	})
}
