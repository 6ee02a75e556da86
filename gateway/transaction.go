// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// transaction is a transaction of agents with owners elsewhere, as JSON.
type transaction struct {
	Namespace    string        `json:"namespace"`
	Txn          string        `json:"txn" doc:"its id"`
	State        string        `json:"state" enum:"PENDING,PREPARED,COMMITTED,ABORTED"`
	Done         bool          `json:"done" doc:"whether every participant knows the decision"`
	BegunAt      time.Time     `json:"begun_at"`
	DeadlineAt   time.Time     `json:"deadline_at" doc:"when it is aborted if it is undecided"`
	Reason       string        `json:"reason,omitempty" doc:"why it was aborted"`
	Revision     uint64        `json:"revision,omitempty" doc:"at which it was decided"`
	Participants []participant `json:"participants"`
}

type participant struct {
	Agent        string `json:"agent"`
	Vote         string `json:"vote"`
	Reason       string `json:"reason,omitempty"`
	Version      uint64 `json:"version,omitempty" doc:"that it became"`
	Acknowledged bool   `json:"acknowledged"`
	WaitingFor   string `json:"waiting_for,omitempty" doc:"the transaction that its agent decides first"`
}

func viewTxn(t hawser.TxnInfo) transaction {
	return transaction{
		Namespace: t.ID.Namespace, Txn: t.ID.ID, State: t.State.String(), Done: t.Done, BegunAt: t.BegunAt.UTC(), DeadlineAt: t.DeadlineAt.UTC(),
		Reason: t.Reason, Revision: uint64(t.Revision),
		Participants: convert(t.Participants, func(p hawser.TxnParticipant) participant {
			return participant{p.Agent.Name, p.Vote.String(), p.Reason, p.Version, p.Acknowledged, p.Waiting.ID}
		}),
	}
}

type transactRequest struct {
	space
	lasting
	Txn struct {
		ID           string         `json:"id,omitempty" doc:"letters, digits, - _ and .; the same id with the same deadline is the same transaction"`
		Deadline     time.Time      `json:"deadline,omitzero" doc:"on the cluster's clock, up to 10 min ahead; needed with an id"`
		Participants []participates `json:"participants" required:"true" doc:"1 to 64; the owner of each votes"`
	} `body:"json"`
}

type participates struct {
	Agent string `json:"agent" required:"true" exact:"true"`
	payload
}

// transact begins a transaction and answers when it is decided.
func (s *Server) transact(ctx context.Context, in *transactRequest) (*transaction, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	if (in.Txn.ID == "") != in.Txn.Deadline.IsZero() {
		return nil, invalid("transaction", "give an id and a deadline together: the cluster needs both to recognise a retry")
	}
	ctx, end := s.untilClosing(ctx)
	defer end()
	t, err := c.Transact(ctx, client.Txn{
		ID: in.Txn.ID, Deadline: in.Txn.Deadline,
		Participants: convert(in.Txn.Participants, func(p participates) client.TxnTask {
			return client.TxnTask{Agent: p.Agent, Payload: bytesOf(p.Text, p.Bytes)}
		}),
	})
	view := viewTxn(t)
	return &view, err
}

type txnRequest struct {
	space
	ID string `path:"id"`
}

func (s *Server) showTxn(ctx context.Context, in *txnRequest) (*transaction, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	t, err := c.Txn(ctx, in.ID)
	view := viewTxn(t)
	return &view, err
}

type abortRequest struct {
	txnRequest
	Reason string `query:"reason" doc:"why, for people"`
}

func (s *Server) abortTxn(ctx context.Context, in *abortRequest) (*transaction, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	t, err := c.AbortTxn(ctx, in.ID, in.Reason)
	view := viewTxn(t)
	return &view, err
}

type resolveTxnRequest struct {
	txnRequest
	Resolution struct {
		Agent  string `json:"agent" required:"true" exact:"true" doc:"the participant that is gone for good"`
		Reason string `json:"reason" doc:"how its part was looked after"`
	} `body:"json"`
}

// resolveTxn acknowledges a decision in the place of a participant that nobody owns.
func (s *Server) resolveTxn(ctx context.Context, in *resolveTxnRequest) (*transaction, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	if strings.TrimSpace(in.Resolution.Reason) == "" {
		return nil, invalid("reason", "is missing: say how the agent's part of the transaction was handled")
	}
	t, err := c.ResolveTxn(ctx, in.ID, in.Resolution.Agent, in.Resolution.Reason)
	view := viewTxn(t)
	return &view, err
}

type txnsAnswer struct {
	Transactions []transaction `json:"transactions"`
	Next         string        `json:"next" doc:"the page to ask for next, empty after the last"`
}

func (s *Server) txns(ctx context.Context, in *listRequest) (*txnsAnswer, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	next := in.Page
	found, err := collect(c.Txns(ctx, in.listOptions(in.paged, &next)...), viewTxn)
	return &txnsAnswer{found, next}, err
}
