// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package pgtxn

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
)

// Report lists the prepared transactions that were found for an agent, by outcome.
type Report struct {
	// Committed and RolledBack list the transactions that recovery has finished.
	Committed, RolledBack []hawser.PreparedID
	// Pending lists the transactions that are undecided or belong to a newer owner.
	Pending []hawser.PreparedID
	// InDoubt lists the transactions from another generation of the cluster. An operator must
	// determine their outcome and finish them by hand.
	InDoubt []hawser.PreparedID
}

// Recover finishes all of the agent's prepared transactions that can be finished. The report is
// valid even after an error. Recover may be called at any time, even by an owner that has been
// replaced.
func (p *Participant) Recover(ctx context.Context) (Report, error) {
	if err := p.enter(ctx); err != nil {
		return Report{}, err
	}
	defer p.leave()
	return p.finish(ctx, "")
}

// keepRecovering calls Recover at once and then periodically, until ctx ends.
func (p *Participant) keepRecovering(ctx context.Context) {
	tick := time.NewTicker(p.cfg.Every)
	defer tick.Stop()
	for {
		report, err := p.Recover(ctx)
		for _, id := range report.Committed {
			p.cfg.Logger.Info("committed a leftover prepared transaction", "prepared", id)
		}
		for _, id := range report.RolledBack {
			p.cfg.Logger.Info("rolled back a leftover prepared transaction", "prepared", id)
		}
		for _, id := range report.InDoubt {
			p.cfg.Logger.Warn("in doubt: prepared in another generation of the cluster; commit or roll it back manually", "prepared", id)
		}
		if err != nil && ctx.Err() == nil {
			p.cfg.Logger.Warn("cannot finish leftover prepared transactions", "error", err)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// finish commits or rolls back the agent's prepared transactions as decided. If txn is not empty,
// it handles only that transaction.
func (p *Participant) finish(ctx context.Context, txn string) (r Report, err error) {
	prepared, err := p.prepared(ctx, p.owner)
	if err != nil {
		return r, err
	}
	var errs []error
	for _, id := range prepared {
		if txn == "" || id.Txn == txn {
			errs = append(errs, p.finishOne(ctx, id, &r))
		}
	}
	return r, errors.Join(errs...)
}

func (p *Participant) finishOne(ctx context.Context, id hawser.PreparedID, r *Report) error {
	fate, err := p.fate(ctx, id)
	switch {
	case err != nil:
		return err
	case fate == pending:
		r.Pending = append(r.Pending, id)
	case fate == inDoubt:
		r.InDoubt = append(r.InDoubt, id)
	case fate == toCommit:
		if err := p.commit(ctx, id); err != nil {
			return err
		}
		r.Committed = append(r.Committed, id)
	case fate == toRollBack:
		if err := p.rollback(ctx, id); err != nil {
			return err
		}
		r.RolledBack = append(r.RolledBack, id)
	}
	return nil
}

// fate is the action to take for a prepared transaction.
type fate uint8

const (
	pending fate = iota
	toCommit
	toRollBack
	inDoubt
)

func (p *Participant) fate(ctx context.Context, id hawser.PreparedID) (fate, error) {
	switch {
	case id.Generation != p.owner.generation:
		return inDoubt, nil
	case id.Epoch > p.owner.epoch:
		return pending, nil // a newer owner prepared the transaction, and will finish it
	}
	t, err := p.ask(ctx, id)
	switch {
	case errors.Is(err, hawser.ErrNotFound):
		return toRollBack, nil // roll back, because the cluster would know the transaction if it had accepted the agent's vote
	case errors.Is(err, hawser.ErrWrongGeneration):
		return inDoubt, nil
	case err != nil:
		return pending, fmt.Errorf("pgtxn: get the outcome of %s: %w", id, err)
	}
	return p.owner.fate(id, t), nil
}

// fate returns the action for a transaction that this owner or an earlier one prepared, given its
// state t.
func (o owner) fate(id hawser.PreparedID, t hawser.TxnInfo) fate {
	me := o.part(t)
	switch {
	case me == nil || t.State == hawser.TxnAborted:
		return toRollBack
	case me.Vote == hawser.VoteYes && me.Epoch != id.Epoch:
		return toRollBack // a different owner cast the agent's only vote
	case t.State == hawser.TxnCommitted:
		return toCommit
	case me.Vote == hawser.VoteNone && id.Epoch < o.epoch:
		return toRollBack // a former owner prepared the transaction but did not vote, and can no longer vote
	}
	return pending
}
