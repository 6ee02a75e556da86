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
}

// Participant is an agent in a transaction.
type Participant struct {
	Agent        string `json:"agent"`
	Vote         string `json:"vote"`
	Reason       string `json:"reason,omitempty"`
	Version      uint64 `json:"version,omitempty" doc:"the version that the commit created"`
	Acknowledged bool   `json:"acknowledged"`
	WaitingFor   string `json:"waiting_for,omitempty" doc:"an earlier transaction that the agent must finish first"`
	Epoch        uint64 `json:"epoch" doc:"the ownership epoch in which the participant voted"`
	Resolved     bool   `json:"resolved" doc:"whether the decision was acknowledged on the participant's behalf"`
}

// OfTransaction returns the JSON form of a transaction.
func OfTransaction(t hawser.TxnInfo) Transaction {
	return Transaction{
		Namespace: t.ID.Namespace, Txn: t.ID.ID, State: t.State.String(), Done: t.Done, Kept: t.Kept, Manual: t.Manual,
		BegunAt: t.BegunAt.UTC(), DeadlineAt: t.DeadlineAt.UTC(), DecidedAt: t.DecidedAt.UTC(), Reason: t.Reason, Revision: uint64(t.Revision),
		Participants: All(t.Participants, func(p hawser.TxnParticipant) Participant {
			return Participant{p.Agent.Name, p.Vote.String(), p.Reason, p.Version, p.Acknowledged, p.Waiting.ID, p.Epoch, p.Resolved}
		}),
	}
}
