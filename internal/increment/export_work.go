// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// workIndex locates the work items of the full archive. Each range extends from the first to the last
// item of its kind.
type workIndex struct {
	inboxes, sessions, transactions, cuts, kept snapshot.Range
	txnLogs, txnRollbacks, decisions            snapshot.Range
	stepCommits                                 snapshot.Range
	// journals is sorted by number. owned holds the indexes of the journals that have an owner, sorted
	// by owner.
	journals []storedJournal
	owned    []int
}

// indexWork reads and counts the work items of the full archive.
func (x *exporter) indexWork(ctx context.Context) error {
	w := &x.work
	if err := x.base.each(ctx, x.base.WorkRange(), func(found *snapshot.Located) error {
		var r *snapshot.Range
		switch item := found.Item.(type) {
		case *snapshot.Inbox, *snapshot.Message:
			r = &w.inboxes
		case *snapshot.Session:
			r = &w.sessions
		case *snapshot.Journal:
			w.journals = append(w.journals, newStoredJournal(item))
			r = &w.journals[len(w.journals)-1].items
		case *snapshot.Effect:
			if len(w.journals) == 0 || w.journals[len(w.journals)-1].number != item.Journal {
				return corrupt("an effect of the full archive does not follow its journal %d", item.Journal)
			}
			r = &w.journals[len(w.journals)-1].items
		case *snapshot.Transaction:
			r = &w.transactions
		case *snapshot.Cut:
			r = &w.cuts
		case *snapshot.KeptInboxes, *snapshot.KeptMessage:
			r = &w.kept
		case *snapshot.TxnLog:
			r = &w.txnLogs
		case *snapshot.TxnRollback:
			r = &w.txnRollbacks
		case *snapshot.Decision:
			r = &w.decisions
		case *snapshot.StepCommit:
			r = &w.stepCommits
		default:
			return errUnexpected(item)
		}
		r.From, r.To = cmp.Or(r.From, found.From), found.To
		x.base.read.Add(found.Item)
		return nil
	}); err != nil {
		return err
	}
	slices.SortFunc(w.journals, func(a, b storedJournal) int { return cmp.Compare(a.number, b.number) })
	for i, j := range w.journals {
		if j.owner != "" {
			w.owned = append(w.owned, i)
		}
	}
	slices.SortFunc(w.owned, func(a, b int) int { return cmp.Compare(w.journals[a].owner, w.journals[b].owner) })
	return nil
}

// storedInbox is an Inbox item of the full archive, and the range of its messages.
type storedInbox struct {
	item     *snapshot.Located
	messages snapshot.Range
}

// eachStoredInbox passes the agents' inboxes in the full archive to yield. It also reads the numbers at
// which new inboxes start.
func (x *exporter) eachStoredInbox(ctx context.Context, yield func(Key, *storedInbox) error) error {
	from := x.work.inboxes.From
	if err := x.base.each(ctx, x.work.inboxes, func(found *snapshot.Located) error {
		box, ok := found.Item.(*snapshot.Inbox)
		if !ok {
			return nil
		}
		old := &storedInbox{found, snapshot.Range{From: from, To: found.From}}
		if box.ID.Name != "" {
			from = found.To
			return yield(InboxKey(box.ID), old)
		}
		if x.raiseInboxFloor(box); from == found.From {
			from = found.To
		}
		return nil
	}); err != nil || from == x.work.inboxes.To {
		return err
	}
	return corrupt("the full archive contains messages without an inbox")
}

// inboxes writes each inbox after its messages. It then writes, for each namespace, the message
// number at which new inboxes start.
func (x *exporter) inboxes(ctx context.Context) error {
	if err := merge(ctx, &x.store, Key{kindInbox}, Key{kindInbox + 1},
		func(yield func(Key, *storedInbox) error) error { return x.eachStoredInbox(ctx, yield) },
		func(old *storedInbox, value []byte) error { return x.inbox(ctx, cmp.Or(old, &storedInbox{}), value) },
	); err != nil {
		return err
	}
	for _, namespace := range slices.Sorted(maps.Keys(x.inboxFloors)) {
		if err := x.w.Append(&snapshot.Inbox{ID: hawser.AgentID{Namespace: namespace}, Last: x.inboxFloors[namespace]}); err != nil {
			return err
		}
	}
	return nil
}

// inbox writes the messages and the Inbox item of one agent.
func (x *exporter) inbox(ctx context.Context, old *storedInbox, value []byte) error {
	box, err := itemOf[*snapshot.Inbox](old.item, value)
	if err != nil {
		return err
	}
	id := box.item.ID
	if x.isPurged(id) || x.emptied[id] && box.old != nil {
		x.raiseInboxFloor(box.item)
		return nil
	}
	if x.emptied[id] {
		old = &storedInbox{}
	}
	lower, upper := MessageKey(id, 0), append(MessageKey(id, math.MaxUint64), 0)
	if value, _, err = x.store.db.Get(DiscardedKey(id)); err != nil {
		return err
	}
	if len(value) > 0 {
		discarded, err := parseItem[*snapshot.Inbox](value)
		if err != nil {
			return err
		}
		lower = append(MessageKey(id, discarded.Last), 0)
	}
	keyOf := func(m *snapshot.Message) Key { return MessageKey(m.Agent, m.Number) }
	if err := eachMerged(ctx, x, old.messages, keyOf, lower, upper, func(m mergedItem[*snapshot.Message]) error { return m.writeTo(x.w) }); err != nil {
		return err
	}
	return box.writeTo(x.w)
}

func (x *exporter) sessions(ctx context.Context) error {
	return copyKind[*snapshot.Session](ctx, x, x.work.sessions, kindSession)
}

func (x *exporter) cuts(ctx context.Context) error {
	return copyKind[*snapshot.Cut](ctx, x, x.work.cuts, kindCut)
}

// kept writes the inboxes that cuts keep. A purge removes them as it removes the current inbox.
func (x *exporter) kept(ctx context.Context) error {
	keyOf := func(item snapshot.Item) Key {
		_, key := locateKept(item)
		return key
	}
	return eachMerged(ctx, x, x.work.kept, keyOf, Key{kindKept}, Key{kindKept + 1}, func(m mergedItem[snapshot.Item]) error {
		switch id, key := locateKept(m.item); {
		case key == nil:
			return errUnexpected(m.item)
		case x.isPurged(id) || x.emptied[id] && m.old != nil:
			return nil
		}
		return m.writeTo(x.w)
	})
}

// locateKept returns the agent and the key of an item that a cut keeps. The key is nil for other items.
func locateKept(item snapshot.Item) (hawser.AgentID, Key) {
	switch item := item.(type) {
	case *snapshot.KeptInboxes:
		return item.Agent, KeptKey(item.Agent)
	case *snapshot.KeptMessage:
		return item.Agent, KeptMessageKey(item.Agent, item.Cut, item.Number)
	}
	return hawser.AgentID{}, nil
}

// transactions writes the current transactions, and then the remembered ones of each namespace, oldest
// first. The full archive has the same order. A different order would alternate between its frames, and
// read a frame again for each transaction.
func (x *exporter) transactions(ctx context.Context) error {
	if err := copyKind[*snapshot.Transaction](ctx, x, x.work.transactions, kindTransaction); err != nil {
		return err
	}
	return copySorted(ctx, x, x.work.transactions, Key{kindPast}, Key{kindPast + 1}, func(t *snapshot.Transaction) (rank, bool) {
		return rank{t.ID.Namespace, t.DecidedAt}, true
	})
}

func (x *exporter) txnLogs(ctx context.Context) error {
	return copyMerged(ctx, x, x.work.txnLogs, kindTxnLog, func(l *snapshot.TxnLog) Key { return TxnLogKey(l.Namespace) })
}

func (x *exporter) txnRollbacks(ctx context.Context) error {
	return copyMerged(ctx, x, x.work.txnRollbacks, kindTxnRollback, func(r *snapshot.TxnRollback) Key {
		return TxnRollbackKey(r.Agent, r.Time, r.Revision)
	})
}

func (x *exporter) decisions(ctx context.Context) error {
	return copyMerged(ctx, x, x.work.decisions, kindDecision, func(d *snapshot.Decision) Key {
		return DecisionKey(d.ID.Namespace, d.Decided, d.DecidedAt, d.BegunAt)
	})
}

// stepCommits writes the commits of steps. A purge removes them as it removes the inbox.
func (x *exporter) stepCommits(ctx context.Context) error {
	lower, upper := Key{kindStepCommit}, Key{kindStepCommit + 1}
	return eachMerged(ctx, x, x.work.stepCommits, StepCommitKey, lower, upper, func(m mergedItem[*snapshot.StepCommit]) error {
		id := m.item.Agent
		if x.isPurged(id) || (x.emptied[id] && m.old != nil) {
			return nil
		}
		return m.writeTo(x.w)
	})
}
