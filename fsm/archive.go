// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"context"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/fsm/txnlog"
	"github.com/hawserdb/hawser/snapshot"
)

// ExportWork yields the work items of an archive: the messages, effects and step commits of the selected
// agents. If prefix is empty, it also yields sessions, transactions, cuts and transaction logs. Agents are
// selected as in [history.View.Export]. ExportWork stops at the first error from yield and returns
// that error. yield must not retain or modify the items.
func ExportWork(ctx context.Context, c cut.Cuts, namespace, prefix string, yield func(snapshot.Item) error) error {
	if c.State.Importing {
		return table.ErrImporting()
	}
	s, err := table.Select(namespace, prefix)
	if err != nil {
		return err
	}
	emit := func(item snapshot.Item) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return yield(item)
	}
	if err := c.Inboxes.Export(s, emit); err != nil {
		return err
	}
	if err := c.Journals.Export(s, emit); err != nil {
		return err
	}
	if s.Below != "" {
		return c.Steps.Export(s, emit)
	}
	if err := c.Txns.Export(namespace, emit); err != nil {
		return err
	}
	if err := c.Export(namespace, emit); err != nil {
		return err
	}
	if err := c.Inboxes.ExportKept(s, emit); err != nil {
		return err
	}
	if err := c.Steps.Export(s, emit); err != nil {
		return err
	}
	return txnlog.Archive{Tx: c.Tx}.Export(namespace, emit)
}

// ImportWork is like [history.ImportItems] for messages, effects, transactions and cuts. These
// items follow all agents in an archive.
type ImportWork struct {
	Archive hawser.Hash
	// Sequence is the number of archive items before Items[0], including the agents' items.
	Sequence uint64
	Items    [][]byte
}

// Fields implements [table.Record].
func (i *ImportWork) Fields(f *table.Fields) {
	f.Raw(i.Archive[:])
	f.Uint(&i.Sequence)
	for n := range table.Items(f, 1, &i.Items) {
		f.Bytes(&i.Items[n])
	}
}

// Traits implements fsm.Treated.
func (i *ImportWork) Traits() table.Traits { return (*history.ImportItems)(i).Traits() }

// Apply implements [Command].
func (i *ImportWork) Apply(tx *table.Tx) (table.Result, error) {
	m := importer{cut.Cuts{Txns: twophase.Of(tx)}}
	return m.ImportWork(i.Archive, i.Sequence, i.Items, m.importItem)
}

type importer struct{ cut.Cuts }

// importItem imports one item, or returns a refusal.
func (m importer) importItem(item snapshot.Item, w *history.Work) (refusal, err error) {
	if newest := newestRevision(item); newest > w.Revision {
		return fmt.Errorf("a %T has revision %d, the archive %d", item, newest, w.Revision), nil
	}
	switch item := item.(type) {
	case *snapshot.Inbox:
		if refusal, err = m.Inboxes.ImportInbox(item); refusal == nil && err == nil && item.ID.Name != "" {
			refusal, err = m.retainAgent(item.ID)
		}
	case *snapshot.Message:
		if refusal, err = m.Inboxes.ImportMessage(item); refusal == nil && err == nil {
			refusal, err = m.retainAgent(item.Agent)
		}
	case *snapshot.Session:
		refusal, err = m.Inboxes.ImportSession(item)
	case *snapshot.Journal:
		if w.Journal, refusal, err = m.Journals.ImportJournal(item, w.Journal); refusal == nil && err == nil && !item.Owner.IsZero() {
			refusal, err = m.retainOwner(item.Owner)
		}
	case *snapshot.Effect:
		refusal, err = m.Journals.ImportEffect(item)
	case *snapshot.Transaction:
		if refusal, err = m.Txns.Import(item, w.Revision); refusal != nil || err != nil || item.Past {
			return refusal, err
		}
		for _, p := range item.Participants {
			if refusal, err = m.retainAgent(hawser.AgentID{Namespace: item.ID.Namespace, Name: p.Name}); refusal != nil || err != nil {
				return refusal, err
			}
		}
	case *snapshot.Cut:
		refusal, err = m.Import(item)
	case *snapshot.KeptInboxes:
		refusal, err = m.Inboxes.ImportKept(item)
	case *snapshot.KeptMessage:
		refusal, err = m.Inboxes.ImportKeptMessage(item)
	case *snapshot.TxnLog:
		refusal, err = txnlog.Archive{Tx: m.Tx}.ImportHeader(item)
	case *snapshot.TxnRollback:
		if refusal = w.CheckTimes(item.Time); refusal == nil {
			refusal, err = txnlog.Archive{Tx: m.Tx}.ImportRollback(item)
		}
	case *snapshot.Decision:
		if refusal = w.CheckTimes(item.Decided); refusal == nil {
			refusal, err = m.ImportDecision(item)
		}
	case *snapshot.StepCommit:
		refusal, err = m.Steps.Import(item)
	default:
		refusal = fmt.Errorf("a %T is no work of agents", item)
	}
	return refusal, err
}

// newestRevision returns the highest revision that an item refers to.
func newestRevision(item snapshot.Item) uint64 {
	switch item := item.(type) {
	case *snapshot.Message:
		return uint64(item.Revision)
	case *snapshot.Inbox:
		return item.Reset
	case *snapshot.KeptInboxes:
		return item.Cuts[len(item.Cuts)-1].Cut
	case *snapshot.Session:
		return item.Revision
	case *snapshot.Effect:
		return uint64(item.Revision)
	case *snapshot.Transaction:
		return max(item.BegunAt, item.DecidedAt)
	case *snapshot.Decision:
		return newestRevision(&item.Transaction)
	case *snapshot.TxnRollback:
		return item.Revision
	case *snapshot.StepCommit: // a partial restore may have brought the commit itself from another cluster
		return item.Cut
	case *snapshot.Cut:
		newest := item.Revision
		for i := range item.Rollbacks {
			newest = max(newest, item.Rollbacks[i].Revision)
		}
		return newest
	}
	return 0
}

// retainOwner is like retainAgent for the owner of an effect journal. Even an agent that was never
// saved does not repeat its recorded effects, so the output that they streamed is lost.
func (m importer) retainOwner(id hawser.AgentID) (refusal, err error) {
	if refusal, err := m.retainAgent(id); refusal != nil || err != nil {
		return refusal, err
	}
	a, err := m.Agent(id)
	if err != nil {
		return nil, err
	}
	return nil, stream.MarkLost(m.Tx, a)
}

// retainAgent handles an imported agent that was claimed but never saved. It marks the agent as
// deleted at the current time, so that its messages, effects and transactions are retained for as
// long as those of a deleted agent. An archive contains no claims, so those items are its only
// trace of such an agent.
func (m importer) retainAgent(id hawser.AgentID) (refusal, err error) {
	if !history.Canonical(id) {
		return fmt.Errorf("no agent can be named %q", id), nil
	}
	a, err := m.Agent(id)
	if err == nil && a.Live == 0 && a.Deleted == 0 {
		a.Deleted, a.Changed = m.State.Time, true
	}
	return nil, err
}
