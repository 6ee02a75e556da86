// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

func (m member) step(ctx context.Context, t *agent.Turn[state]) error {
	s := t.State
	held := []*account{s.Accounts["spent"], &s.Pages[0], s.Total}
	j, err := m.report(ctx, "begin", s)
	if err != nil || j.Kind == "return" {
		return err
	}
	if s.Open == nil {
		j, err = m.takeJob(ctx, t)
		if err != nil {
			return err
		}
		if j.Order == nil {
			return nil
		}
	}

	o := s.Open
	latest := s.Latest[0]
	if err := m.pay(ctx, s, *o); err != nil {
		return err
	}
	if strings.HasPrefix(o.Name, "careless") {
		latest.Order = "seen"
	}
	o.Paid = s.LastPaid == o.Number
	if o.Paid {
		for _, part := range held {
			part.Sum += o.Amount
		}
	}
	s.Ledger = append(s.Ledger, *o)
	s.Open = nil
	_, err = m.report(ctx, "booked", o.Name)
	return err
}

// takeJob waits for the next job, and saves its order if it has one.
func (m member) takeJob(ctx context.Context, t *agent.Turn[state]) (j job, err error) {
	s := t.State
	data, err := json.Marshal(s)
	if err != nil {
		return j, err
	}
	err = t.Wait(ctx, func(ctx context.Context) (err error) {
		j, err = m.report(ctx, "idle", json.RawMessage(data))
		return err
	})
	if err != nil {
		return j, err
	}
	if j.Order == nil {
		s.Mark = j.Mark
		s.Spoiled = s.Spoiled || j.Kind == "spoil"
		return j, nil
	}
	s.Orders++
	s.Open = j.Order
	s.Open.Number = s.Orders
	if _, err := m.report(ctx, "decided", s.Open.Name); err != nil {
		return j, err
	}
	_, err = t.Save(ctx)
	return j, err
}

func (m member) pay(ctx context.Context, s *state, o order) error {
	if _, err := m.report(ctx, "saved", o.Name); err != nil {
		return err
	}
	if s.LastPaid != o.Number {
		changes := map[string]request{m.name: {Change: -o.Amount, Order: &o}, o.To: {Change: o.Amount, Reason: o.Name}}
		_, err := client.TransactJSON(ctx, m.client, client.Txn{Timeout: long}, changes)
		isRefusal := errors.Is(err, hawser.ErrTxnAborted) && !agent.IsTransient(err)
		if err != nil && !isRefusal {
			return err
		}
	}
	_, err := m.report(ctx, "paid", o.Name)
	return err
}
