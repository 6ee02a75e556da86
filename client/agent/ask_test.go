// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// echo records each question and sends it back as the answer.
func echo(ctx context.Context, t *agent.Turn[tally]) error {
	q, err := t.Message(ctx)
	if err != nil {
		return err
	}
	t.State.Heard = append(t.State.Heard, string(q.Payload))
	t.Answer(q, fmt.Append(nil, "re: ", string(q.Payload)))
	return nil
}

// Claim: an agent gets the answers to two concurrent questions, and to identical consecutive
// questions. Its inbox is empty afterwards.
func TestTurn_Ask(t *testing.T) {
	t.Parallel()
	c := hawsertest.Start(t)
	answerer, _ := config("answerer")
	start(t, c, answerer, echo)
	cfg, _ := config("asker")
	err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, t *agent.Turn[tally]) error {
		type result struct {
			m   hawser.Message
			err error
		}
		other := make(chan result, 1)
		go func() {
			m, err := t.Ask(ctx, "answerer", []byte("a"))
			other <- result{m, err}
		}()
		for _, q := range []string{"b", "c", "b"} {
			m, err := t.Ask(ctx, "answerer", []byte(q))
			if err != nil {
				return err
			}
			t.State.Heard = append(t.State.Heard, string(m.Payload))
		}
		r := <-other
		t.State.Heard = append(t.State.Heard, string(r.m.Payload))
		return errors.Join(r.err, agent.Done)
	})
	if err != nil {
		t.Fatal(err)
	}
	state, _ := head(t, c, "asker")
	if got := strings.Join(state.Heard, ", "); got != "re: b, re: c, re: b, re: a" {
		t.Errorf("heard %s", got)
	}
	if state, _ := head(t, c, "answerer"); len(state.Heard) != 4 {
		t.Errorf("the other one was asked %q", state.Heard)
	}
	empty(t, c, "asker")
}

// Claim: Impact follows questions and answers: it includes the versions that other agents saved
// after receiving them, directly or indirectly.
func TestTurn_AskImpact(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		library, _ := config("library")
		start(t, c, library, echo)
		researcher, _ := config("researcher")
		start(t, c, researcher, func(ctx context.Context, t *agent.Turn[tally]) error {
			q, err := t.Message(ctx)
			if err != nil {
				return err
			}
			found, err := t.Ask(ctx, "library", q.Payload)
			t.Answer(q, found.Payload)
			return err
		})
		if _, err := c.Agent("writer").Save(t.Context(), []byte("{}")); err != nil {
			t.Fatal(err)
		}
		cfg, _ := config("writer")
		err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, t *agent.Turn[tally]) error {
			answer, err := t.Ask(ctx, "researcher", []byte("x"))
			if err != nil { // the researcher is not running yet, so the step is retried
				return err
			}
			if from := answer.From.Agent.Name; from != "researcher" {
				return fmt.Errorf("answered by %q", from)
			}
			return agent.Done
		})
		if err != nil {
			t.Fatal(err)
		}
		first := func(name string) (affected []string) {
			impact, err := c.Impact(t.Context(), hawser.VersionRef{Agent: hawser.AgentID{Namespace: "default", Name: name}, Number: aged.Version(1)})
			if err != nil {
				t.Fatal(err)
			}
			for _, a := range impact.Affected {
				affected = append(affected, a.Agent.Name)
			}
			return affected
		}
		// The researcher agent had no version yet when it asked the library agent. The library
		// agent's answer was sent with its first version.
		if got := fmt.Sprint(first("writer"), first("library")); got != "[writer researcher] [researcher writer]" {
			t.Errorf("affected: %s", got)
		}
	})
}

// empty fails the test if an agent's inbox contains a message.
func empty(t *testing.T, c *client.Client, name string) {
	t.Helper()
	for m, err := range c.Agent(name).Messages(t.Context()) {
		t.Errorf("in the inbox of %q: %q %v, %v", name, m.Payload, m.Labels, err)
	}
}

// Claim: a question to a missing agent fails with a clear error, and the asker resumes once that
// agent exists.
func TestTurn_AskMissingAgent(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		done, _ := config("done")
		if err := agent.Run(t.Context(), c, done, upTo(1)); err != nil {
			t.Fatal(err)
		}
		late, _ := config("late")
		cfg, events := config("asker")
		told := make(chan error, 1)
		start(t, c, cfg, func(ctx context.Context, t *agent.Turn[tally]) error {
			_, err := t.Ask(ctx, "done", nil)
			if !errors.Is(err, hawser.ErrNotFound) || !strings.Contains(err.Error(), "has finished") {
				told <- fmt.Errorf("asked one that is done: %w", err)
			}
			answer, err := t.Ask(ctx, "late", []byte("there?"))
			if err != nil {
				return err
			}
			told <- nil
			t.State.Heard = append(t.State.Heard, string(answer.Payload))
			return agent.Done
		})
		eventually(t, "it is told that nobody is there", func() bool {
			stalled := events.of(agent.Stalled)
			return len(stalled) > 0 && errors.Is(stalled[0].Err, hawser.ErrNotFound)
		})
		start(t, c, late, echo)
		select {
		case err := <-told:
			if err != nil {
				t.Fatal(err)
			}
		case <-time.After(30 * time.Second):
			t.Fatal("no answer")
		}
	})
}

// Claim: an answer that arrives after the step has moved on is dropped. It is delivered neither as
// the next answer nor as a message.
func TestTurn_AskLateAnswer(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		answerer, _ := config("answerer")
		late := make(chan struct{})
		start(t, c, answerer, func(ctx context.Context, t *agent.Turn[tally]) error {
			if t.State.N++; t.State.N == 1 {
				select {
				case <-late:
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			return echo(ctx, t)
		})
		cfg, _ := config("asker")
		err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, t *agent.Turn[tally]) error {
			t.State.N++
			limit := 30 * time.Second
			if t.State.N == 1 {
				limit = 50 * time.Millisecond
			}
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			answer, err := t.Ask(ctx, "answerer", fmt.Append(nil, "question ", t.State.N))
			if t.State.N == 1 {
				close(late)
				if !errors.Is(err, context.DeadlineExceeded) {
					return fmt.Errorf("%w: not in time", err)
				}
				return nil
			}
			t.State.Heard = append(t.State.Heard, string(answer.Payload))
			if t.State.N == 3 && err == nil {
				return agent.Done
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		if state, _ := head(t, c, "asker"); fmt.Sprint(state.Heard) != "[re: question 2 re: question 3]" {
			t.Errorf("heard %q", state.Heard)
		}
		empty(t, c, "asker")
	})
}

// Claim: a program that is not an agent can also ask, and an answer to an asker that is gone does
// not block the answering agent.
func TestClient_Ask(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		answerer, _ := config("answerer")
		hold := make(chan struct{})
		start(t, c, answerer, func(ctx context.Context, t *agent.Turn[tally]) error {
			if len(t.State.Heard) == 1 {
				select {
				case <-hold:
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			return echo(ctx, t)
		})
		eventually(t, "it is asked", func() bool {
			answer, err := c.Ask(t.Context(), "answerer", []byte("a"))
			return err == nil && string(answer.Payload) == "re: a" && answer.Sender() == "answerer"
		})
		ctx, giveUp := context.WithCancel(t.Context())
		defer giveUp()
		gaveUp := make(chan error, 1)
		go func() {
			_, err := c.Ask(ctx, "answerer", []byte("b"))
			gaveUp <- err
		}()
		eventually(t, "the second question waits", func() bool {
			for m, err := range c.Agent("answerer").Messages(t.Context()) {
				return err == nil && string(m.Payload) == "b"
			}
			return false
		})
		giveUp()
		if err := <-gaveUp; !errors.Is(err, context.Canceled) {
			t.Errorf("gave up with %v", err)
		}
		if _, err := c.Send(t.Context(), "answerer", []byte("no question")); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the asker is gone", func() bool {
			for range c.Holdings(t.Context(), hawser.ResourceClaim, "questions") {
				return false
			}
			return true
		})
		close(hold)
		answer, err := c.Ask(t.Context(), "answerer", []byte("c"))
		if err != nil || string(answer.Payload) != "re: c" {
			t.Errorf("answered %q, %v", answer.Payload, err)
		}
		if state, _ := head(t, c, "answerer"); fmt.Sprint(state.Heard) != "[a b no question c]" {
			t.Errorf("it heard %q", state.Heard)
		}
	})
}
