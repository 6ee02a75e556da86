// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser"
)

// Transaction is a transaction between the owners of agents.
type Transaction struct {
	Namespace    string        `json:"namespace"`
	Txn          string        `json:"txn" doc:"the transaction's id"`
	State        string        `json:"state" enum:"PENDING,PREPARED,COMMITTED,ABORTED"`
	Done         bool          `json:"done" doc:"whether every participant knows the decision"`
	BegunAt      time.Time     `json:"begun_at"`
	DeadlineAt   time.Time     `json:"deadline_at" doc:"when the transaction aborts if it is still undecided"`
	Reason       string        `json:"reason,omitempty" doc:"why the transaction was aborted"`
	Revision     uint64        `json:"revision,omitempty" doc:"the revision at which the transaction was decided"`
	Participants []Participant `json:"participants"`
	DecidedAt    time.Time     `json:"decided_at,omitzero"`
	Kept         bool          `json:"kept" doc:"whether the transaction was resolved manually, and stays listed until it is forgotten"`
	Manual       bool          `json:"manual" doc:"whether the initiator decides the transaction"`

	Once           bool   `json:"once,omitempty" doc:"whether the id commits at most once"`
	Repeated       bool   `json:"repeated,omitempty" doc:"whether an earlier request made this commit, so this request changed nothing"`
	Undone         bool   `json:"undone,omitempty" doc:"whether a rollback has undone the commit for at least one participant"`
	EarlierCommits uint64 `json:"earlier_commits,omitempty" doc:"the number of earlier commits with this id; use once to prevent them"`
	Attempt        uint64 `json:"attempt,omitempty" doc:"distinguishes transactions with the same id; pass it with votes and acknowledgements"`

	PartlyUndone     bool `json:"partly_undone,omitempty" doc:"whether the commit is undone for some, but not all, of the participants that got a version"`
	UndoAcknowledged bool `json:"undo_acknowledged,omitempty" doc:"whether an operator has acknowledged that the commit is partly undone"`
	Permitted        bool `json:"permitted,omitempty" doc:"whether an operator has permitted one more commit of the id after this commit"`
}

// Participant is an agent in a transaction.
type Participant struct {
	Agent        string `json:"agent"`
	Vote         string `json:"vote"`
	Reason       string `json:"reason,omitempty" doc:"the reason for a no vote or a manual resolution; without a vote, the last error of the preparation"`
	Version      uint64 `json:"version,omitempty" doc:"the version that the commit created"`
	Acknowledged bool   `json:"acknowledged"`
	WaitingFor   string `json:"waiting_for,omitempty" doc:"an earlier transaction that the agent must finish first"`
	Epoch        uint64 `json:"epoch" doc:"the ownership epoch in which the participant voted"`
	Resolved     bool   `json:"resolved" doc:"whether the decision was acknowledged on the participant's behalf"`
	Undone       bool   `json:"undone,omitempty" doc:"whether the agent was rolled back to a version that does not include the commit"`
	UndoneBy     uint64 `json:"undone_by,omitempty" doc:"the revision of that rollback"`
	ExternalWork bool   `json:"external_work,omitempty" doc:"in an undone commit, whether the participant may have done work outside Hawser"`
}

// OfTransaction returns the JSON form of a transaction.
func OfTransaction(t hawser.TxnInfo) Transaction {
	return Transaction{
		Namespace: t.ID.Namespace, Txn: t.ID.ID, State: t.State.String(), Done: t.Done, Kept: t.Kept, Manual: t.Manual,
		BegunAt: t.BegunAt.UTC(), DeadlineAt: t.DeadlineAt.UTC(), DecidedAt: t.DecidedAt.UTC(), Reason: t.Reason, Revision: uint64(t.Revision),
		Once: t.Once, Repeated: t.Repeated, Undone: t.Undone, EarlierCommits: t.EarlierCommits, Attempt: t.Attempt,
		PartlyUndone: t.PartlyUndone, UndoAcknowledged: t.UndoAcknowledged, Permitted: t.Permitted,
		Participants: All(t.Participants, func(p hawser.TxnParticipant) Participant {
			return Participant{
				Agent: p.Agent.Name, Vote: p.Vote.String(), Reason: p.Reason, Version: p.Version, Acknowledged: p.Acknowledged, WaitingFor: p.Waiting.ID,
				Epoch: p.Epoch, Resolved: p.Resolved, Undone: p.Undone, UndoneBy: uint64(p.UndoneBy), ExternalWork: p.ExternalWork,
			}
		}),
	}
}

// TransactionLog describes the transaction log of a namespace.
type TransactionLog struct {
	Namespace      string    `json:"namespace"`
	KeepMS         int64     `json:"keep_ms" doc:"how long the log keeps a decision"`
	MaxBytes       uint64    `json:"max_bytes" doc:"the size above which the oldest unprotected entries are dropped"`
	Entries        uint64    `json:"entries"`
	Bytes          uint64    `json:"bytes"`
	ProtectedBytes uint64    `json:"protected_bytes" doc:"the part of bytes that is never dropped early"`
	Since          time.Time `json:"since,omitzero" doc:"the time from which the log has every decision"`
	Shortened      bool      `json:"shortened" doc:"whether entries were dropped early because of max_bytes"`
	Full           bool      `json:"full" doc:"whether new transactions with once are refused"`
}

// OfTransactionLog returns the JSON form of a log's status.
func OfTransactionLog(s hawser.TxnLogStatus) TransactionLog {
	return TransactionLog{
		Namespace: s.Namespace, KeepMS: s.Keep.Milliseconds(), MaxBytes: s.MaxBytes, Entries: s.Entries, Bytes: s.Bytes,
		ProtectedBytes: s.ProtectedBytes, Since: s.Since.UTC(), Shortened: s.Shortened, Full: s.Full,
	}
}
