// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

type state struct {
	N      int    `json:"n"`
	Answer string `json:"answer,omitempty"`
}

// errOutage is transient.
var errOutage = io.ErrUnexpectedEOF

// once returns a step that finishes its agent.
func (p *program) once(step agent.Step[state]) agent.Step[state] {
	return func(ctx context.Context, t *agent.Turn[state]) error {
		p.count("step")
		if err := step(ctx, t); err != nil {
			return err
		}
		return agent.Done
	}
}

func (p *program) runOnce(ctx context.Context, participant agent.Participant[state], step agent.Step[state]) (any, error) {
	return true, agent.Run(ctx, p.db, agent.Config[state]{Name: "a", TTL: p.ttl, Participant: participant}, p.once(step))
}

func increment(_ context.Context, t *agent.Turn[state]) error {
	t.State.N++
	return nil
}

func receive(ctx context.Context, t *agent.Turn[state]) error {
	_, err := t.Message(ctx)
	return err
}

func (p *program) step(ctx context.Context) (any, error) {
	return p.runOnce(ctx, agent.Participant[state]{}, increment)
}

func (p *program) run(ctx context.Context) (any, error) {
	return p.runOnce(ctx, agent.Participant[state]{}, func(ctx context.Context, t *agent.Turn[state]) error {
		if err := receive(ctx, t); err != nil {
			return err
		}
		if _, err := t.Effect(ctx, "e", hawser.OnUnknownAsk, p.pay); err != nil {
			return err
		}
		t.State.N++
		t.Send("b", []byte("done"))
		return t.Stream(ctx, "hello")
	})
}

func (p *program) ask(ctx context.Context) (any, error) {
	return p.runOnce(ctx, agent.Participant[state]{}, func(ctx context.Context, t *agent.Turn[state]) error {
		ctx, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		answer, err := t.Ask(ctx, "p", []byte("May I?"))
		t.State.Answer = string(answer.Payload)
		return err
	})
}

// asker has the methods that the turns of the previous release lack. This program is also built with that release.
type asker interface {
	SendQuestion(to string, payload []byte, opts ...client.MessageOption) string
	WithdrawQuestion(to, id string)
}

func (p *program) sendQuestion(ctx context.Context) (any, error) {
	return p.runOnce(ctx, agent.Participant[state]{}, func(ctx context.Context, t *agent.Turn[state]) error {
		questions, ok := any(t).(asker)
		if !ok {
			return errors.ErrUnsupported
		}
		id := questions.SendQuestion("p", []byte("May I?")) // a random id would change the compared state
		if _, err := t.Save(ctx); err != nil {
			return err
		}
		answer, err := t.Message(ctx)
		if err != nil {
			return err
		}
		if answer.Labels["hawser.in-reply-to"] == id {
			t.State.Answer = string(answer.Payload)
		}
		return nil
	})
}

func (p *program) withdrawQuestion(ctx context.Context) (any, error) {
	return p.runOnce(ctx, agent.Participant[state]{}, func(_ context.Context, t *agent.Turn[state]) error {
		questions, ok := any(t).(asker)
		if !ok {
			return errors.ErrUnsupported
		}
		questions.WithdrawQuestion("p", strings.Repeat("1", 32)) // as in scenes.py
		return nil
	})
}

func (p *program) vote(ctx context.Context) (any, error) {
	commit := func(context.Context, hawser.TxnID, uint64) error { return nil } // makes the agent acknowledge decisions
	return p.runOnce(ctx, agent.Participant[state]{Prepare: prepare, Commit: commit}, receive)
}

func (p *program) memoryVote(ctx context.Context) (any, error) {
	return p.runOnce(ctx, agent.Participant[state]{Prepare: prepare}, receive)
}

func prepare(_ context.Context, s *state, req client.TxnRequest) (*state, error) {
	var amount int
	if err := json.Unmarshal(req.Payload, &amount); err != nil {
		return nil, err
	}
	if amount < 0 {
		return nil, client.VoteNo("the amount is negative")
	}
	if amount == 0 {
		return nil, errOutage
	}
	s.N += amount
	return s, nil
}

// stopping returns a configuration that ends a context when an agent has saved.
func (p *program) stopping(stop context.CancelFunc) agent.Config[state] {
	return agent.Config[state]{TTL: p.ttl, Grace: p.timeout, OnEvent: func(e agent.Event) {
		if e.Kind == agent.Saved {
			stop()
		}
	}}
}

func (p *program) serve(ctx context.Context) (any, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	service := agent.Service[state]{Prefix: "crew", Config: p.stopping(stop)}
	return true, agent.Serve(ctx, p.db, service, p.once(func(ctx context.Context, t *agent.Turn[state]) error {
		if p.count("attempt") == 1 {
			return errOutage
		}
		return errors.Join(receive(ctx, t), increment(ctx, t))
	}))
}

func (p *program) servedVote(ctx context.Context) (any, error) {
	rollback := func(context.Context, hawser.TxnID) error { return nil } // makes the agent store its votes
	return p.serveVotes(ctx, agent.Participant[state]{Prepare: prepare, Rollback: rollback})
}

func (p *program) unclaimedVote(ctx context.Context) (any, error) {
	return p.serveVotes(ctx, agent.Participant[state]{Prepare: prepare})
}

func (p *program) serveVotes(ctx context.Context, participant agent.Participant[state]) (any, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	service := agent.Service[state]{Prefix: "a", Config: p.stopping(stop)}
	service.Config.Participant = participant
	return true, agent.Serve(ctx, p.db, service, p.once(receive))
}

func (p *program) pool(ctx context.Context) (any, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	member := func(string) (agent.Config[state], agent.Step[state]) { return p.stopping(stop), p.once(increment) }
	return true, agent.RunPool(ctx, p.db, agent.Pool[state]{Prefix: "crew", TTL: p.ttl, New: member})
}
