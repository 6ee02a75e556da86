// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

// order is a message to a buyer, which pays one credit to each payee.
type order struct {
	Payees []string `json:"payees"`
	// Repeats makes the buyer send itself the next order when it closes this one.
	Repeats bool `json:"repeats"`
	Number  int  `json:"number"`
}

// account is the state of a buyer or a payee.
type account struct {
	Credits int `json:"credits"`
	// VoteMillis is the time that each vote of the account takes.
	VoteMillis int    `json:"vote_ms"`
	Open       *order `json:"open"`
	LastPaid   int    `json:"last_paid"`
	// LastClosed is the number of the last order that was paid or refused.
	LastClosed int `json:"last_closed"`
	// IsDone reports that no order follows LastClosed.
	IsDone bool `json:"is_done"`
}

// posting is a transaction's payload for one account. Only the buyer's posting has the order's number.
type posting struct {
	Number int `json:"number"`
	Change int `json:"change"`
}

// market runs accounts that pay as "Pay another agent" in docs/serve.md describes.
type market struct {
	*worker

	// isClosing makes the accounts vote at once, and repeat no order.
	isClosing bool
}

// runAccounts serves all accounts.
func (m market) runAccounts(ctx context.Context) {
	var cfg agent.Config[account]
	cfg.Participant.Prepare = m.prepare
	m.ended(agent.Serve(ctx, m.client, agent.Service[account]{Prefix: prefix, Config: cfg}, m.buy))
}

func (m market) prepare(_ context.Context, a *account, req client.TxnRequest) (*account, error) {
	p := must(client.DecodeJSON[posting](req.Payload))
	if p.Number != 0 {
		if a.Open == nil || p.Number != a.Open.Number || p.Number == a.LastPaid {
			return nil, client.VoteNo("the order is not open")
		}
		a.LastPaid = p.Number
	}
	if !m.isClosing {
		time.Sleep(time.Duration(a.VoteMillis) * time.Millisecond)
	}
	a.Credits += p.Change
	return a, nil
}

func (m market) buy(ctx context.Context, t *agent.Turn[account]) error {
	a, name := t.State, t.Claim().Agent().ID().Name
	if a.Open == nil {
		received, err := t.Message(ctx)
		if err != nil {
			return err
		}
		a.Open = must(client.DecodeJSON[*order](received.Payload))
		if _, err := t.Save(ctx); err != nil {
			return err
		}
	}
	o := *a.Open
	if a.LastPaid != o.Number {
		if err := m.pay(ctx, name, o); err != nil {
			return err
		}
	}
	a.Open = nil
	a.LastClosed = o.Number
	a.IsDone = m.isClosing || !o.Repeats
	if a.IsDone {
		return nil
	}
	o.Number++
	return t.SendJSON(name, o)
}

// pay returns nil after a commit or a refusal. Each call counts as a step.
func (m market) pay(ctx context.Context, buyer string, o order) error {
	m.steps.Add(1)
	postings := map[string]posting{buyer: {Number: o.Number, Change: -len(o.Payees)}}
	for _, payee := range o.Payees {
		postings[payee] = posting{Change: 1}
	}
	_, err := client.TransactJSON(ctx, m.client, client.Txn{}, postings)
	isRefusal := errors.Is(err, hawser.ErrTxnAborted) && !agent.IsTransient(err)
	if isRefusal || errors.Is(err, hawser.ErrNotFound) {
		return nil
	}
	return err
}
