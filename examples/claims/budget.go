// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

const budgetName = "budget"

// budget is the money of all claims, in cents.
type budget struct{ Free, Reserved, Spent int64 }

// operation moves an amount between two parts of the budget.
type operation string

const (
	reserve operation = "reserve"
	release operation = "release"
	spend   operation = "spend"
)

type booking struct {
	Op    operation
	Cents int64
}

// book changes the budget. A step's transaction commits once, however often the step is repeated.
func (s *service) book(ctx context.Context, op operation, cents int64) error {
	_, err := client.TransactJSON(ctx, s.client, client.Txn{}, map[string]booking{budgetName: {op, cents}})
	return err
}

// isRefusal reports whether the budget has voted no.
func isRefusal(err error) bool {
	return errors.Is(err, hawser.ErrTxnAborted) && !agent.IsTransient(err)
}

func (s *service) serveBudget(ctx context.Context) error {
	budgets := agent.Service[budget]{Prefix: budgetName}
	budgets.Config.Participant.Prepare = prepareBudget
	return agent.Serve(ctx, s.client, budgets, fundBudget)
}

// prepareBudget votes on a booking.
func prepareBudget(_ context.Context, b *budget, req client.TxnRequest) (*budget, error) {
	change, err := client.DecodeJSON[booking](req.Payload)
	if err != nil {
		return nil, client.VoteNo("the payload is not a booking")
	}
	switch change.Op {
	case reserve:
		b.Free -= change.Cents
		b.Reserved += change.Cents
	case release:
		b.Reserved -= change.Cents
		b.Free += change.Cents
	case spend:
		b.Reserved -= change.Cents
		b.Spent += change.Cents
	default:
		return nil, client.VoteNo("unknown operation")
	}
	if b.Free < 0 || b.Reserved < 0 {
		return nil, client.VoteNo("no funds")
	}
	return b, nil
}

// fundBudget adds the amount in a message to the budget. It drops other messages.
func fundBudget(ctx context.Context, t *agent.Turn[budget]) error {
	m, err := t.Message(ctx)
	if err != nil {
		return err
	}
	if cents, err := client.DecodeJSON[int64](m.Payload); err == nil && cents > 0 {
		t.State.Free += cents
	}
	return nil
}
