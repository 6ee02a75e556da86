// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/watchdog"
	"github.com/hawserdb/hawser/internal/async"
)

// watched returns a participant whose callbacks are recorded in w.
func (p Participant) watched(w *watchdog.Callbacks) Participant {
	if prepare := p.Prepare; prepare != nil {
		p.Prepare = func(ctx context.Context, req TxnRequest) ([]byte, error) {
			defer w.Begin(watchdog.InTxn("Prepare", req.ID.ID))()
			return prepare(ctx, req)
		}
	}
	if commit := p.Commit; commit != nil {
		p.Commit = func(ctx context.Context, id hawser.TxnID, version uint64) error {
			return w.Attempt(watchdog.InTxn("Commit", id.ID), func() error { return commit(ctx, id, version) })
		}
	}
	if rollback := p.Rollback; rollback != nil {
		p.Rollback = func(ctx context.Context, id hawser.TxnID) error {
			return w.Attempt(watchdog.InTxn("Rollback", id.ID), func() error { return rollback(ctx, id) })
		}
	}
	return p
}

// reportStalls adds the stalls of w to the claim's health reports, until stop is called. If the program
// sends no reports, they begin with the first stall.
func (c *Claim) reportStalls(ctx context.Context, w *watchdog.Callbacks) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var task sync.WaitGroup
	task.Go(func() {
		for w.Stall(0).Problem == "" {
			if !async.Sleep(ctx, reportInterval) {
				return
			}
		}
		r := c.reporter()
		isOwn := r == nil
		if isOwn {
			r = new(Reporter)
			defer c.report(r)()
		}
		defer r.setStall("")
		for ; ctx.Err() == nil; async.Sleep(ctx, reportInterval) {
			if isOwn {
				r.Set(hawser.HealthReport{Waiting: true})
			}
			r.setStall(w.Stall(0).Problem)
		}
	})
	return func() {
		cancel()
		task.Wait()
	}
}

// reporter returns the Reporter that the program has attached to the claim, or nil.
func (c *Claim) reporter() *Reporter {
	if c.lease == nil {
		return nil
	}
	c.lease.mu.Lock()
	defer c.lease.mu.Unlock()
	for _, r := range c.lease.reporting {
		if r.agent == c.agent.id {
			return r.reporter
		}
	}
	return nil
}
