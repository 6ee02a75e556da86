// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

const (
	// manager is the inbox of the person who approves claims. No process runs this agent.
	manager = "people/manager"

	// maxText keeps the questions to all experts within the limit of one save.
	maxText = 4000

	assessLimit = 10 * time.Minute
	remindAfter = 2 * 24 * time.Hour
	expireAfter = 7 * 24 * time.Hour
)

// These are the phases of a claim. A new claim has the empty phase.
const (
	assessing = "assessing" // waits for the experts
	waiting   = "waiting"   // waits for the manager
	closed    = "closed"
)

// request is the first message of a claim.
type request struct {
	Cents int64
	Text  string
}

// claim is the state of one insurance claim.
type claim struct {
	// Name is the agent that has opened the claim. A fork has another name.
	Name    string
	Request request
	Phase   string
	// Asked holds the id of the question to each expert, and Opinions the answers so far.
	Asked, Opinions map[string]string
	// Approval is the id of the question to the manager, which expires at Deadline.
	Approval string
	Deadline time.Time
	Reminded bool
	Outcome  string
	Receipt  string
}

type turn = agent.Turn[claim]

// step handles one message or wake time. It has one case for each wait.
func (s *service) step(ctx context.Context, t *turn) (err error) {
	var m hawser.Message // stays empty at a wake time
	if !t.Woke() {
		if m, err = t.Message(ctx); err != nil {
			return err
		}
	}
	c := t.State
	if c.Phase != "" && c.Name != t.Name() {
		return finish(t, "copy") // the reservation and the payment belong to the original
	}
	switch c.Phase {
	case "":
		return open(t, m)
	case assessing:
		return s.assess(ctx, t, m)
	case waiting:
		return s.decide(ctx, t, m)
	}
	return fmt.Errorf("unknown phase %q", c.Phase)
}

// open sends the request to all experts.
func open(t *turn, m hawser.Message) (err error) {
	c := t.State
	c.Request, err = client.DecodeJSON[request](m.Payload)
	if err != nil || c.Request.Cents <= 0 || len(c.Request.Text) > maxText {
		return finish(t, "invalid") // an error would repeat the step forever
	}
	c.Name = t.Name()
	c.Asked = map[string]string{}
	c.Opinions = map[string]string{}
	for _, topic := range topics {
		c.Asked[topic], err = t.SendQuestionJSON(expertOf(c.Name, topic), task{topic, c.Request.Text}, client.CreateRecipient())
		if err != nil {
			return err
		}
	}
	enter(t, assessing, assessLimit)
	return nil
}

// assess collects the opinions. When it has all, or when the time is up, it reserves the amount and asks
// the manager.
func (s *service) assess(ctx context.Context, t *turn, m hawser.Message) error {
	c := t.State
	for topic, id := range c.Asked {
		if m.Answers(id) {
			c.Opinions[topic] = string(m.Payload)
		}
	}
	if len(c.Opinions) < len(c.Asked) && !t.Woke() {
		return nil
	}
	for topic, id := range c.Asked {
		if _, ok := c.Opinions[topic]; !ok {
			t.WithdrawQuestion(expertOf(c.Name, topic), id)
		}
	}
	err := s.book(ctx, reserve, c.Request.Cents)
	if isRefusal(err) {
		return finish(t, "no budget")
	}
	if err != nil {
		return err
	}
	c.Deadline = t.Now().Add(expireAfter)
	enter(t, waiting, remindAfter)
	askManager(t)
	return nil
}

func askManager(t *turn) {
	c := t.State
	text := fmt.Appendf(nil, "Pay %d cents for %q? Answer yes or no.", c.Request.Cents, c.Request.Text)
	for _, topic := range topics {
		text = fmt.Appendf(text, " On %s: %s.", topic, cmp.Or(c.Opinions[topic], "no opinion"))
	}
	c.Approval = t.SendQuestion(manager, text, client.CreateRecipient())
}

// decide handles the manager's answer, the reminder and the expiry.
func (s *service) decide(ctx context.Context, t *turn, m hawser.Message) error {
	c := t.State
	switch {
	case slices.ContainsFunc(t.Unreflected(), isPayment):
		return s.pay(ctx, t) // a rollback has undone the approval, but not the payment
	case m.Answers(c.Approval):
		answer, _ := client.DecodeAnswer[string](m) // an unusable answer is asked again
		switch strings.ToLower(strings.TrimSpace(answer)) {
		case "yes":
			return s.pay(ctx, t)
		case "no":
			return s.settle(ctx, t, release, "rejected")
		}
		askManager(t)
		return nil
	case !t.Woke():
		return nil // a repeated request, or an expert's late answer
	case !c.Reminded:
		c.Reminded = true
		t.SleepUntil(c.Deadline)
		_, err := t.Effect(ctx, "remind", hawser.OnUnknownRetry, func(ctx context.Context, key string) ([]byte, error) {
			return nil, s.remind(ctx, key, c.Name)
		})
		return err
	}
	return s.settle(ctx, t, release, "expired")
}

const payment = "pay" // the id of the effect

func isPayment(e hawser.Effect) bool { return e.ID == payment }

func (s *service) pay(ctx context.Context, t *turn) (err error) {
	c := t.State
	c.Receipt, err = client.EffectJSON(ctx, t, payment, hawser.OnUnknownRetry, func(ctx context.Context, key string) (string, error) {
		return s.transfer(ctx, key, c.Name, c.Request.Cents)
	})
	if err != nil {
		return err
	}
	return s.settle(ctx, t, spend, "paid")
}

// settle ends the claim's reservation, and finishes the claim.
func (s *service) settle(ctx context.Context, t *turn, op operation, outcome string) error {
	if err := s.book(ctx, op, t.State.Request.Cents); err != nil {
		return err
	}
	return finish(t, outcome)
}

// enter begins a wait. The phase's case runs at each message, and with Woke after the limit.
func enter(t *turn, phase string, limit time.Duration) {
	t.State.Phase = phase
	t.SleepFor(limit)
	t.With(client.Tags("phase=" + phase))
}

// finish ends the agent, which withdraws its open questions.
func finish(t *turn, outcome string) error {
	t.State.Phase = closed
	t.State.Outcome = outcome
	t.With(client.Tags("phase=" + closed))
	return agent.Done
}
