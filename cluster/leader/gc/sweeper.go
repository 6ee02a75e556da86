// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/async"
)

// sweepEvery is how often a sweeper looks for transactions past their deadline.
// What it nudges was aborted in truth by the clock, and is told then.
const sweepEvery = 100 * time.Millisecond

// fullSweep is how many looks lie between two at everything that is due. The
// others begin where the one before found nothing more: up to there lie the
// traces of what was removed, which the engine passes over one by one.
const fullSweep = 10

// dueView is the part of an *fsm.View that a sweeper reads.
type dueView interface {
	DueTxns(from, now time.Time) ([]hawser.TxnID, error)
	Close() error
}

// sweeper is the work of [Sweep] in one term.
type sweeper struct {
	term leader.Term
	// open returns the newest state.
	open func() (dueView, error)
	// looks counts the looks. Nothing is due before swept.
	looks int
	swept time.Time
}

// Sweep is the [leader.Job] that proposes the end of transactions past their deadline,
// and the removal of those that are over.
func Sweep(ctx context.Context, t leader.Term) {
	s := &sweeper{term: t, open: func() (dueView, error) { return t.View() }}
	s.run(ctx)
}

func (s *sweeper) run(ctx context.Context) {
	async.Every(ctx, sweepEvery, func() {
		if s.looks++; s.looks%fullSweep == 0 {
			s.swept = time.Time{}
		}
		for ctx.Err() == nil && s.sweep(ctx) {
		}
	})
}

// sweep proposes what is due, and reports whether there may be more.
func (s *sweeper) sweep(ctx context.Context) (more bool) {
	due, err := s.due()
	if err != nil || len(due) == 0 {
		return false // an error of the engine stops the node by itself
	}
	res, err := s.term.Submit(ctx, &twophase.SweepTxns{IDs: due})
	if err != nil {
		if ctx.Err() == nil && hawser.CodeOf(err).Retry() == hawser.RetryNever {
			s.term.Logger.Warn("transactions past their deadline were not swept", "error", err)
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
