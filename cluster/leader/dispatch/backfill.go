// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// concurrentBackfills is the max number of prefixes that take turns at adding their existing
	// agents to the index of due agents. Taking turns keeps a small prefix from waiting for the
	// whole cluster to be indexed.
	concurrentBackfills = 64
	// retryPause is the delay after a failed attempt to add existing agents to the index of due
	// agents.
	retryPause = time.Second
)

// runBackfills adds existing agents to the index of due agents whenever that work is pending, until
// ctx ends. It works at most half of the time.
func (t *term) runBackfills(ctx context.Context) {
	for ctx.Err() == nil {
		began := time.Now()
		isIdle, err := t.stepBackfills(ctx)
		switch {
		case err != nil:
			t.Logger.DebugContext(ctx, "failed to index agents; retrying", "error", err)
			async.Sleep(ctx, retryPause)
		case isIdle:
			select {
			case <-t.backfills:
			case <-ctx.Done():
			}
		default:
			async.Sleep(ctx, time.Since(began))
		}
	}
}

// stepBackfills runs one step of each pending job that adds existing agents to the index of due
// agents.
func (t *term) stepBackfills(ctx context.Context) (isIdle bool, err error) {
	v, err := t.View()
	if err != nil {
		return false, err
	}
	scopes, err := queue.Index{Tx: v.Tx()}.PendingBackfills(concurrentBackfills)
	err = errors.Join(err, v.Close())
	for _, scope := range scopes {
		if err == nil {
			err = t.backfill(ctx, scope)
		}
	}
	return len(scopes) == 0, err
}

// backfill runs the next step of adding the existing agents under scope to the index of due agents,
// if that work is pending.
func (t *term) backfill(ctx context.Context, scope hawser.AgentID) error {
	v, err := t.View()
	if err != nil {
		return err
	}
	step, err := queue.Index{Tx: v.Tx()}.NextBackfill(scope)
	if err = errors.Join(err, v.Close()); err != nil || step == nil {
		return err
	}
	_, err = t.Submit(ctx, step)
	return err
}
