// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"slices"

	"github.com/hawserdb/hawser/client"
)

// state has the fields of START in ../audit.py.
type state struct {
	Credits  int                 `json:"credits"`
	LastPaid int                 `json:"last_paid"`
	Receipts []receipt           `json:"receipts"`
	Latest   []*receipt          `json:"latest"`
	Orders   int                 `json:"orders"`
	Open     *order              `json:"open"`
	Ledger   []order             `json:"ledger"`
	Mark     int                 `json:"mark"`
	Spoiled  bool                `json:"spoiled"`
	Accounts map[string]*account `json:"accounts"`
	Pages    []account           `json:"pages"`
	Total    *account            `json:"total"`
}

type account struct {
	Sum int `json:"sum"`
}

type order struct {
	Name   string `json:"name"`
	To     string `json:"to"`
	Amount int    `json:"amount"`
	Number int    `json:"number"`
	Paid   bool   `json:"paid"`
}

type receipt struct {
	Txn    string `json:"txn"`
	Order  string `json:"order"`
	Change int    `json:"change"`
}

// request is the payload of a transfer. A payer gets its order, and a payee the order's name.
type request struct {
	Change int    `json:"change"`
	Order  *order `json:"order,omitempty"`
	Reason string `json:"reason,omitempty"`
}

func (m member) prepare(ctx context.Context, s *state, req client.TxnRequest) (*state, error) {
	asked, err := client.DecodeJSON[request](req.Payload)
	if err != nil {
		return nil, err
	}
	if asked.Reason != "" {
		if _, err := m.report(ctx, "asked", asked.Reason); err != nil {
			return nil, err
		}
	}
	r := receipt{Txn: req.ID.ID, Change: asked.Change}
	if o := asked.Order; o != nil {
		if s.Open == nil || *o != *s.Open || o.Number == s.LastPaid {
			return nil, client.VoteNo("the order is not open")
		}
		s.LastPaid = o.Number
		r.Order = o.Name
	}
	s.Credits += asked.Change
	if s.Credits < 0 {
		return nil, client.VoteNo("no funds")
	}
	s.Accounts["moved"].Sum += asked.Change
	s.Receipts = append(s.Receipts, r)
	s.Latest = []*receipt{&r}
	return s, nil
}

func (m member) check(s *state) error {
	if s.Spoiled || slices.ContainsFunc(s.Receipts, func(r receipt) bool { return r.Txn == m.rejected }) {
		return errors.New("the state is spoiled, or has the rejected transaction")
	}
	return nil
}
