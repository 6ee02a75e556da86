// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/fsm/txnlog"
	"github.com/hawserdb/hawser/snapshot"
)

// txnIndex holds the data that is needed to describe the transactions of one namespace.
type txnIndex struct {
	*twophase.Archived
	// log has the default settings if the namespace has never used its log.
	log snapshot.TxnLog
	// records contains the current and remembered transactions, and decisions the log entries. Both may
	// also contain those of other namespaces.
	records, decisions snapshot.Range
}

// indexTxns reads the work items up to the first decision.
func (v View) indexTxns(ctx context.Context, namespace string) (*txnIndex, error) {
	if err := cmp.Or(v.checkWork("transactions"), v.checkNamespace("transactions", namespace)); err != nil {
		return nil, err
	}
	x, work := &txnIndex{Archived: twophase.NewArchived(), log: *txnlog.DefaultItem(namespace)}, v.archive.WorkRange()
	return x, v.each(ctx, work, func(found snapshot.Located) error {
		switch item := found.Item.(type) {
		case *snapshot.Transaction:
			if item.ID.Namespace == namespace {
				x.AddTxn(item)
				x.records = snapshot.Range{From: cmp.Or(x.records.From, found.From), To: found.To}
			}
		case *snapshot.TxnLog:
			if item.Namespace == namespace {
				x.log = *item
			}
		case *snapshot.TxnRollback:
			if item.Agent.Namespace == namespace {
				x.AddRollback(item)
			}
		case *snapshot.Decision:
			x.decisions = snapshot.Range{From: found.From, To: work.To}
			return errStop
		}
		return nil
	})
}

// Txns lists the unfinished transactions of a namespace, sorted by ID.
func (v View) Txns(ctx context.Context, namespace string) iter.Seq2[hawser.TxnInfo, error] {
	return sequence(func(emit func(hawser.TxnInfo, error) error) error {
		x, err := v.indexTxns(ctx, namespace)
		if err != nil {
			return err
		}
		return eachOf(ctx, v, x.records, func(t *snapshot.Transaction, _ snapshot.Range) error {
			if t.Past || t.ID.Namespace != namespace {
				return nil
			}
			return emit(x.Describe(t))
		})
	})
}

// TxnFilter selects decisions. A zero field selects all.
type TxnFilter struct {
	// Since and Until are inclusive.
	Since, Until time.Time
	// Agent is the normalized name of a participant.
	Agent string
}

func (f TxnFilter) selects(t *snapshot.Transaction) bool {
	at := table.Unix(t.Decided)
	if !t.State.Decided() || at.Before(f.Since) || !f.Until.IsZero() && at.After(f.Until) {
		return false
	}
	return f.Agent == "" || slices.ContainsFunc(t.Participants, func(p snapshot.Participant) bool { return p.Name == f.Agent })
}

// TxnLog lists the decisions of a namespace, oldest first. For an archive without a log, it lists the
// decisions of the unfinished and the remembered transactions.
func (v View) TxnLog(ctx context.Context, namespace string, filter TxnFilter) iter.Seq2[hawser.TxnInfo, error] {
	return sequence(func(emit func(hawser.TxnInfo, error) error) error {
		x, err := v.indexTxns(ctx, namespace)
		if err != nil {
			return err
		}
		take := func(t *snapshot.Transaction) error {
			if t.ID.Namespace != namespace || !filter.selects(t) {
				return nil
			}
			return emit(x.Describe(t))
		}
		if !v.Header().TxnLog {
			return v.eachByDecision(ctx, x.records, take)
		}
		return eachOf(ctx, v, x.decisions, func(d *snapshot.Decision, _ snapshot.Range) error { return take(&d.Transaction) })
	})
}

// eachByDecision calls f with the transactions in r, in the order of their decisions.
func (v View) eachByDecision(ctx context.Context, r snapshot.Range, f func(*snapshot.Transaction) error) error {
	type record struct {
		decided, begun uint64
		at             snapshot.Location
	}
	var records []record
	if err := eachOf(ctx, v, r, func(t *snapshot.Transaction, at snapshot.Range) error {
		records = append(records, record{t.DecidedAt, t.BegunAt, at.From})
		return nil
	}); err != nil {
		return err
	}
	slices.SortFunc(records, func(a, b record) int { return cmp.Or(cmp.Compare(a.decided, b.decided), cmp.Compare(a.begun, b.begun)) })
	for _, rec := range records {
		t, err := itemAt[*snapshot.Transaction](ctx, v, rec.at)
		if err == nil {
			err = f(t)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Txn describes the newest transaction with an ID. If there is none, the error matches hawser.ErrNotFound,
// and states the period that the archive covers.
func (v View) Txn(ctx context.Context, id hawser.TxnID) (hawser.TxnInfo, error) {
	x, err := v.indexTxns(ctx, id.Namespace)
	if err = cmp.Or(id.Check(), err); err != nil {
		return hawser.TxnInfo{}, err
	}
	var newest *snapshot.Transaction
	take := func(t *snapshot.Transaction, _ snapshot.Range) error {
		if t.ID == id && v.answersLookups(t, x.log) && (newest == nil || t.BegunAt > newest.BegunAt) {
			newest = t
		}
		return nil
	}
	if err = eachOf(ctx, v, x.records, take); err == nil {
		err = eachOf(ctx, v, x.decisions, func(d *snapshot.Decision, at snapshot.Range) error { return take(&d.Transaction, at) })
	}
	if err != nil || newest == nil {
		return hawser.TxnInfo{}, cmp.Or(err, v.notLogged(id, x.log))
	}
	return x.Describe(newest)
}

// answersLookups reports whether a lookup may return t. Beside a log, a remembered commit counts only if
// it began before the log and has not expired, because the rollbacks that undo it expire too.
func (v View) answersLookups(t *snapshot.Transaction, log snapshot.TxnLog) bool {
	if !t.Past || !v.Header().TxnLog {
		return true
	}
	return t.Repeat == snapshot.TxnRepeat{} && v.Header().StateTime().UnixNano()-t.Decided < log.Keep
}

func (v View) notLogged(id hawser.TxnID, log snapshot.TxnLog) error {
	reach := "its transaction log reaches back to " + table.Unix(log.Since).Format(time.RFC3339Nano)
	switch {
	case !v.Header().TxnLog:
		reach = "it has no transaction log"
	case log.Since == 0:
		reach = "its transaction log has recorded no decision in this namespace"
	}
	return hawser.Errorf(hawser.CodeNotFound, twophase.OpLookup, id.String(), "the archive of %s contains no such transaction; %s",
		v.Header().StateTime().Format(time.RFC3339Nano), reach).WithReason(hawser.ReasonUnknownTxn)
}
