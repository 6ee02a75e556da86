// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txnlog

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/snapshot"
	"github.com/hawserdb/hawser/txn"
)

// ItemOf returns the archive item of a transaction. past marks it as finished and remembered.
func ItemOf(t *table.TxnRecord, past bool) *snapshot.Transaction {
	item := &snapshot.Transaction{
		ID: t.ID, Past: past, Manual: t.Manual, State: t.State, Digest: t.Digest, Begun: t.Begun, Deadline: t.Deadline, Decided: t.Decided,
		BegunAt: t.BegunRev, DecidedAt: t.DecidedRev, Reason: t.Reason, Participants: make([]snapshot.Participant, len(t.Participants)),
		Repeat: snapshot.TxnRepeat(t.Repeat), Undo: snapshot.TxnUndo(t.Undo), Attempt: t.Attempt,
	}
	for i := range t.Participants {
		p := &t.Participants[i]
		item.Participants[i] = snapshot.Participant{
			Name: p.Agent.Name, Vote: p.Vote, Epoch: p.Epoch, Digest: p.Digest, Reason: p.Reason, Quiet: p.Quiet,
			Acknowledged: p.Acknowledged, Resolved: p.Resolved, Version: t.Versions[i],
		}
	}
	return item
}

// RecordOf is the inverse of [ItemOf].
func RecordOf(item *snapshot.Transaction) table.TxnRecord {
	t := table.TxnRecord{
		ID: item.ID, Manual: item.Manual, Begun: item.Begun, Deadline: item.Deadline, State: item.State, Decided: item.Decided, Reason: item.Reason,
		Digest: item.Digest, BegunRev: item.BegunAt, DecidedRev: item.DecidedAt, Repeat: table.TxnRepeat(item.Repeat), Undo: table.TxnUndo(item.Undo),
		Attempt: item.Attempt,
	}
	for _, p := range item.Participants {
		t.Versions = append(t.Versions, p.Version)
		t.Participants = append(t.Participants, txn.Participant{
			Agent: hawser.AgentID{Namespace: item.ID.Namespace, Name: p.Name}, Vote: p.Vote, Epoch: p.Epoch, Digest: p.Digest, Reason: p.Reason,
			Quiet: p.Quiet, Acknowledged: p.Acknowledged, Resolved: p.Resolved,
		})
	}
	return t
}
