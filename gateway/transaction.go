// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"strings"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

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
	jsonview.Payload
}

// transact starts a transaction and responds when it is decided.
func (s *Server) transact(ctx context.Context, in *transactRequest) (*jsonview.Transaction, error) {
	if (in.Txn.ID == "") != in.Txn.Deadline.IsZero() {
		return nil, invalid("transaction", "give an id and a deadline together: the cluster needs both to recognise a retry")
	}
	ctx, end := s.untilClosing(ctx)
	defer end()
	t, err := in.client.Transact(ctx, client.Txn{
		ID: in.Txn.ID, Deadline: in.Txn.Deadline,
		Participants: jsonview.All(in.Txn.Participants, func(p participates) client.TxnTask {
			return client.TxnTask{Agent: p.Agent, Payload: p.Data()}
		}),
	})
	return new(jsonview.OfTransaction(t)), err
}

type txnRequest struct {
	space
	ID string `path:"id"`
}

func (s *Server) showTxn(ctx context.Context, in *txnRequest) (*jsonview.Transaction, error) {
	t, err := in.client.Txn(ctx, in.ID)
	return new(jsonview.OfTransaction(t)), err
}

type abortRequest struct {
	txnRequest
	Reason string `query:"reason" doc:"why, for people"`
}

func (s *Server) abortTxn(ctx context.Context, in *abortRequest) (*jsonview.Transaction, error) {
	t, err := in.client.AbortTxn(ctx, in.ID, in.Reason)
	return new(jsonview.OfTransaction(t)), err
}

type resolveTxnRequest struct {
	txnRequest
	Resolution struct {
		Agent  string `json:"agent" required:"true" exact:"true" doc:"the participant that is gone for good"`
		Reason string `json:"reason" schema:"required" doc:"how its part was looked after"`
	} `body:"json"`
}

// resolveTxn acknowledges a decision on behalf of a participant that has no owner.
func (s *Server) resolveTxn(ctx context.Context, in *resolveTxnRequest) (*jsonview.Transaction, error) {
	if strings.TrimSpace(in.Resolution.Reason) == "" {
		return nil, invalid("reason", "is missing: say how the agent's part of the transaction was handled")
	}
	t, err := in.client.ResolveTxn(ctx, in.ID, in.Resolution.Agent, in.Resolution.Reason)
	return new(jsonview.OfTransaction(t)), err
}

type txnsAnswer struct {
	Transactions []jsonview.Transaction `json:"transactions"`
	Next         string                 `json:"next" doc:"the page to ask for next, empty after the last"`
}

func (s *Server) txns(ctx context.Context, in *listRequest) (*txnsAnswer, error) {
	next := in.Page
	found, err := collect(in.client.Txns(ctx, in.listOptions(in.paged, &next)...), jsonview.OfTransaction)
	return &txnsAnswer{found, next}, err
}
