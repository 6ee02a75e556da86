// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/txnlog"
	"github.com/hawserdb/hawser/snapshot"
	"github.com/hawserdb/hawser/txn"
)

// Archived describes the transactions in an archive as [Txns] described them when the archive was made.
// It keeps the unfinished and the resolved transactions in memory, and four numbers for each rollback.
type Archived struct {
	// records holds the transactions whose records can differ from their log entries.
	records map[hawser.TxnID]*table.Txn
	// turns holds the oldest undecided transaction of each agent.
	turns map[hawser.AgentID]*table.Txn
	// rollbacks holds the rollbacks of each agent, oldest first.
	rollbacks map[hawser.AgentID]txnlog.Steps
}

// NewArchived returns an Archived without transactions.
func NewArchived() *Archived {
	return &Archived{map[hawser.TxnID]*table.Txn{}, map[hawser.AgentID]*table.Txn{}, map[hawser.AgentID]txnlog.Steps{}}
}

// AddTxn adds a current or remembered transaction.
func (a *Archived) AddTxn(item *snapshot.Transaction) {
	t := &table.Txn{TxnRecord: txnlog.RecordOf(item)}
	isResolved := slices.ContainsFunc(t.Participants, func(p txn.Participant) bool { return p.Resolved })
	if item.Past || t.Done() && !isResolved {
		return
	}
	a.records[t.ID] = t
	if t.State.Decided() {
		return
	}
	for _, p := range t.Participants {
		if first := a.turns[p.Agent]; first == nil || t.BegunRev < first.BegunRev {
			a.turns[p.Agent] = t
		}
	}
}

// AddRollback adds the next rollback of the archive.
func (a *Archived) AddRollback(r *snapshot.TxnRollback) {
	a.rollbacks[r.Agent] = append(a.rollbacks[r.Agent], txnlog.Step{Made: r.Made, To: r.To, Revision: r.Revision, Time: r.Time})
}

// Describe describes a transaction or a log entry. All transactions and rollbacks of its namespace must
// have been added.
func (a *Archived) Describe(item *snapshot.Transaction) (hawser.TxnInfo, error) {
	t := txnlog.RecordOf(item)
	info, err := describeWith(&t, a.records[t.ID], func(agent hawser.AgentID, _ uint64) (txnlog.Steps, error) {
		return a.rollbacks[agent], nil
	})
	for i := range info.Participants {
		p := &info.Participants[i]
		mustVote := t.State == hawser.TxnPending && p.Vote == hawser.VoteNone
		if first := a.turns[p.Agent]; mustVote && first != nil && first.ID != t.ID {
			p.Waiting = first.ID
		}
	}
	return info, err
}
