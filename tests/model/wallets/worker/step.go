// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

// job is the payload of a message.
type job struct {
	ID  int         `json:"id"`
	Ops []operation `json:"ops"`
}

// operation is a part of a job. ../README.md describes the fields.
type operation struct {
	ID       int         `json:"id"`
	Kind     string      `json:"kind"`
	From     string      `json:"from,omitempty"`
	To       string      `json:"to,omitempty"`
	Amount   int         `json:"amount,omitzero"`
	Cards    string      `json:"cards,omitempty"`
	Effect   bool        `json:"effect,omitzero"`
	Client   bool        `json:"client,omitzero"`
	Copies   int         `json:"copies,omitzero"`
	Withdraw bool        `json:"withdraw,omitzero"`
	Fee      int         `json:"fee,omitzero"`
	Part     string      `json:"part,omitempty"`
	Ops      []operation `json:"ops,omitzero"`
}

// attempt is one call of the step.
type attempt struct {
	client *client.Client
	turn   *agent.Turn[state]
}

func (a attempt) step(ctx context.Context) error {
	if open := a.turn.State.Open; open != nil {
		return a.work(ctx, *open)
	}
	m, err := a.turn.Message(ctx)
	if err != nil {
		return err
	}
	if question := m.Labels["hawser.in-reply-to"]; question != "" {
		return a.noteAnswer(question, m.Payload)
	}
	j, err := client.DecodeJSON[job](m.Payload)
	if err != nil {
		return err
	}
	a.turn.Answer(m, []byte(strconv.Itoa(j.ID)))
	return a.work(ctx, j)
}

func (a attempt) work(ctx context.Context, j job) error {
	if err := report(ctx, a.turn.Name(), "begin", j.ID); err != nil {
		return err
	}
	for i, op := range j.Ops {
		if op.Kind == "save" {
			a.turn.State.Open = &job{ID: j.ID, Ops: j.Ops[i+1:]}
		}
		if err := a.perform(ctx, op); err != nil {
			return err
		}
	}
	a.turn.State.Open = nil
	a.turn.State.Done = append(a.turn.State.Done, j.ID)
	return nil
}

func (a attempt) noteAnswer(question string, answer []byte) error {
	op, err := client.DecodeJSON[int](answer)
	if err != nil {
		return err
	}
	s := a.turn.State
	s.Done = append(s.Done, op)
	if s.Asked[question] != op {
		s.Done = append(s.Done, 0)
	}
	delete(s.Asked, question)
	return nil
}

// asker has the methods that the turns of the previous release lack. The trial also builds this program with that release.
type asker interface {
	SendQuestion(to string, payload []byte, opts ...client.MessageOption) string
	WithdrawQuestion(to, id string)
}

func (a attempt) request(op operation) error {
	t, ok := any(a.turn).(asker)
	if !ok {
		return errors.ErrUnsupported
	}
	id := t.SendQuestion(op.To, emptyJob(op.ID))
	a.turn.State.Asked[id] = op.ID
	if op.Withdraw {
		t.WithdrawQuestion(op.To, id)
	}
	return nil
}

func emptyJob(id int) []byte { return fmt.Appendf(nil, `{"id":%d,"ops":[]}`, id) }

func (a attempt) perform(ctx context.Context, ops ...operation) error {
	for _, op := range ops {
		if err := a.apply(ctx, op); err != nil {
			return err
		}
		if err := report(ctx, a.turn.Name(), "after", op.ID); err != nil {
			return err
		}
	}
	return nil
}

func (a attempt) apply(ctx context.Context, op operation) error {
	t := a.turn
	switch op.Kind {
	case "pay":
		return a.pay(ctx, op)
	case "think":
		name := t.Name()
		return t.Wait(ctx, func(ctx context.Context) error { return report(ctx, name, "inside", op.ID) })
	case "ask":
		return t.Wait(ctx, inParallel(max(op.Copies, 1), func(ctx context.Context) error {
			_, err := t.Ask(ctx, op.To, emptyJob(op.ID))
			return err
		}))
	case "request":
		return a.request(op)
	case "fee":
		t.State.Credits -= op.Fee
	case "keep":
		before := t.State.Credits
		if err := a.perform(ctx, op.Ops...); err != nil {
			return err
		}
		t.State.Credits = before - op.Fee
	case "hold":
		held := t.State.part(op.Part)
		n := note{Op: op.ID, Card: held.Name}
		if err := a.perform(ctx, op.Ops...); err != nil {
			return err
		}
		held.Notes = append(held.Notes, n)
	case "save":
		_, err := t.Save(ctx)
		return err
	}
	return nil
}

// pay calls Transact directly where the manual permits that, and otherwise inside Wait.
func (a attempt) pay(ctx context.Context, op operation) error {
	name := a.turn.Name()
	changes := map[string]request{
		cmp.Or(op.From, name): {Change: -op.Amount, Cards: op.Cards},
		op.To:                 {Change: op.Amount, Cards: op.Cards},
	}
	transact := func(ctx context.Context) error {
		_, err := client.TransactJSON(ctx, a.client, client.Txn{}, changes)
		return err
	}
	call := transact
	if op.Copies > 0 {
		call = inParallel(op.Copies, transact)
	}
	if op.Effect {
		call = a.inEffect(op, call)
	}
	if op.Client || op.Copies > 0 || op.From != "" {
		return a.turn.Wait(ctx, call)
	}
	return call(ctx)
}

func (a attempt) inEffect(op operation, call func(context.Context) error) func(context.Context) error {
	name := a.turn.Name()
	run := func(ctx context.Context, _ string) ([]byte, error) {
		if err := call(ctx); err != nil {
			return nil, err
		}
		return nil, report(ctx, name, "inside", op.ID)
	}
	return func(ctx context.Context) error {
		_, err := a.turn.Effect(ctx, strconv.Itoa(op.ID), hawser.OnUnknownRetry, run)
		return err
	}
}

func inParallel(count int, call func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		errs := make([]error, count)
		var calls sync.WaitGroup
		for i := range errs {
			calls.Go(func() { errs[i] = call(ctx) })
		}
		calls.Wait()
		return cmp.Or(errs...)
	}
}
