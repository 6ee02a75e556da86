// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/async"
)

// sweepInterval is the interval at which a sweeper checks for transactions past their deadline. The
// deadline itself aborts a transaction; the sweep only records and announces the abort.
const sweepInterval = 100 * time.Millisecond

// fullSweep is the number of checks between two full scans. The checks in between start at the time
// of the last check that found nothing. That skips the engine's tombstones for removed keys, which
// are slow to iterate over.
const fullSweep = 10

// dueView is the part of an *fsm.View that a sweeper reads.
type dueView interface {
	DueTxns(from, now time.Time) ([]hawser.TxnID, error)
	Close() error
}

// sweeper is the state of [SweepAfter] during one term.
type sweeper struct {
	term leader.Term
	// open returns a view of the latest state.
	open func() (dueView, error)
	// checks counts the checks for due transactions. swept is a time before which no transaction is
	// due, so a check can start there.
	checks int
	swept  time.Time
}

// SweepAfter returns the [leader.Job] that aborts transactions past their deadline and removes finished
// transactions. The job calls before ahead of each command.
func SweepAfter(before func()) leader.Job {
	return func(ctx context.Context, t leader.Term) {
		submit := t.Submit
		t.Submit = func(ctx context.Context, c fsm.Command) (fsm.Result, error) {
			before()
			return submit(ctx, c)
		}
		s := &sweeper{term: t, open: func() (dueView, error) { return t.View() }}
		s.run(ctx)
	}
}

func (s *sweeper) run(ctx context.Context) {
	async.Every(ctx, sweepInterval, func() {
		if s.checks++; s.checks%fullSweep == 0 {
			s.swept = time.Time{}
		}
		for ctx.Err() == nil && s.sweep(ctx) {
		}
	})
}

// sweep proposes a command that aborts transactions past their deadline and removes finished ones.
// It reports whether more may remain.
func (s *sweeper) sweep(ctx context.Context) (more bool) {
	due, err := s.due()
	if err != nil || len(due) == 0 {
		return false // an engine error stops the node anyway
	}
	res, err := s.term.Submit(ctx, &twophase.SweepTxns{IDs: due})
	if err != nil {
		if ctx.Err() == nil && hawser.CodeOf(err).Retry() == hawser.RetryNever {
			s.term.Logger.Warn("failed to sweep transactions that are past their deadline", "error", err)
		}
		return false
	}
	return res.More || res.Pruned == uint64(len(due))
}

func (s *sweeper) due() ([]hawser.TxnID, error) {
	v, err := s.open()
	if err != nil {
		return nil, err
	}
	now := s.term.Now()
	due, err := v.DueTxns(s.swept, now)
	if closeErr := v.Close(); err == nil {
		err = closeErr
	}
	if err == nil && len(due) == 0 {
		s.swept = now
	}
	return due, err
}
