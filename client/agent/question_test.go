// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// waitingQuestions returns the questions that wait for a person.
func waitingQuestions(t *testing.T, c *client.Client) (all []hawser.Waiting) {
	t.Helper()
	for w, err := range c.Waiting(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		if w.Kind == hawser.WaitingMessage {
			all = append(all, w)
		}
	}
	return all
}

func createPerson(t *testing.T, c *client.Client) {
	t.Helper()
	if _, err := c.Agent("manager").Save(t.Context(), []byte("{}")); err != nil {
		t.Fatal(err)
	}
}

// approve asks the manager about its first message, and waits for an hour. Heard has the question's id, and
// then the outcome.
func approve(ctx context.Context, t *agent.Turn[tally]) error {
	if t.Woke() {
		t.WithdrawQuestion("manager", t.State.Heard[0])
		t.State.Heard = append(t.State.Heard, "expired")
		return nil
	}
	m, err := t.Message(ctx)
	if err != nil {
		return err
	}
	if len(t.State.Heard) == 0 {
		id, err := t.SendQuestionJSON("manager", string(m.Payload))
		t.State.Heard = []string{id}
		t.SleepFor(time.Hour)
		return err
	}
	if !m.Answers(t.State.Heard[0]) {
		return agent.Done
	}
	answer, err := client.DecodeAnswer[string](m)
	t.State.Heard = append(t.State.Heard, answer)
	t.SleepUntil(time.Time{})
	return err
}

// Claim: a step asks without a claim, once even if it is repeated. The answer arrives once, as a message. A
// person cannot answer after a withdrawal or a finish, and is told why.
func TestTurn_SendQuestion(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		createPerson(t, c)
		hasFailed := false
		serve(t, c, agent.Service[tally]{}, func(ctx context.Context, turn *agent.Turn[tally]) error {
			err := approve(ctx, turn)
			if turn.Name() == "chat/paid" && !hasFailed {
				hasFailed = true
				return errors.New("the first attempt fails")
			}
			return err
		})
		for i, name := range []string{"chat/paid", "chat/cancelled", "chat/expired"} {
			post(t, c, name, "Pay?")
			eventually(t, "the question waits", func() bool { return len(waitingQuestions(t, c)) == i+1 })
		}
		asked := waitingQuestions(t, c)
		for _, want := range []error{nil, hawser.ErrNotFound} { // a double click
			if err := agent.Answer(t.Context(), c, "manager", asked[0].Number, []byte("yes\n")); !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
		}
		post(t, c, "chat/cancelled", "cancel")
		eventually(t, "one question is left", func() bool { return len(waitingQuestions(t, c)) == 1 })
		time.Sleep(time.Hour + time.Minute)
		for name, outcome := range map[string]string{"chat/paid": "yes", "chat/expired": "expired"} {
			state, _ := head(t, c, name)
			expectIdle(t, c, name, 0, state.Heard[0], outcome)
		}
		for i, why := range []string{"has finished", "no longer needs the answer"} {
			err := agent.Answer(t.Context(), c, "manager", asked[i+1].Number, []byte("yes"))
			if !errors.Is(err, hawser.ErrRefused) || !strings.Contains(err.Error(), why) {
				t.Errorf("a late answer: got %v, want a refusal because the asker %s", err, why)
			}
		}
		if got := waitingQuestions(t, c); len(got) != 0 {
			t.Errorf("%+v still wait", got)
		}
		start(t, c, agent.Config[tally]{Name: "manager"}, echo)
		eventually(t, "a program has consumed both questions", func() bool {
			state, _ := head(t, c, "manager")
			return len(state.Heard) == 2
		})
		empty(t, c, "chat/cancelled")
		empty(t, c, "chat/expired")
	})
}

// Claim: the next owner continues a question's timeout. Asking again starts a new timeout on the same
// question, whoever asks. The step that gives the question up withdraws it.
func TestQuestions_TimeoutAcrossOwners(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		createPerson(t, c)
		if _, err := c.Agent("asker").Save(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		// ask asks as a new owner with a timeout of 10 s, which is stopped after limit.
		ask := func(limit, want time.Duration, wantErr error) *client.Claim {
			t.Helper()
			own, err := c.Agent("asker").Claim(t.Context())
			if err == nil {
				_, err = own.Restore(t.Context())
			}
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			defer time.AfterFunc(limit, cancel).Stop()
			began := time.Now()
			_, err = own.Questions().Ask(ctx, "manager", []byte("Pay?"))
			if took := time.Since(began).Round(time.Second); took != want || !errors.Is(err, wantErr) {
				t.Fatalf("got %v after %v of virtual time, want %v after %v", err, took, wantErr, want)
			}
			return own
		}
		err := ask(4*time.Second, 4*time.Second, context.Canceled).Release(t.Context())
		err = errors.Join(err, ask(time.Minute, 6*time.Second, context.DeadlineExceeded).Release(t.Context()))
		own := ask(time.Minute, 10*time.Second, context.DeadlineExceeded)
		if got := waitingQuestions(t, c); len(got) != 1 || err != nil {
			t.Fatalf("%+v wait, want one question: %v", got, err)
		}
		if _, err := own.Save(t.Context(), []byte("expired")); err != nil {
			t.Fatal(err)
		}
		if got := waitingQuestions(t, c); len(got) != 0 {
			t.Errorf("%+v still wait", got)
		}
	})
}

// Claim: a step that fails with its timeout asks the same question again, and gets the answer that a person
// has given in between. Programs rely on this since before questions were withdrawn.
func TestTurn_AskAgainAfterTimeout(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		createPerson(t, c)
		cfg, _ := config("asker")
		timeouts := 0
		err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			wait, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			answer, err := turn.Ask(wait, "manager", []byte("Pay?"))
			if err == nil {
				turn.State.Heard = []string{string(answer.Payload)}
				return agent.Done
			}
			if timeouts++; timeouts == 2 {
				question := waitingQuestions(t, c)[0] //nolint:contextcheck // the helper uses the test's context
				if err := agent.Answer(ctx, c, "manager", question.Number, []byte("yes")); err != nil {
					return err
				}
			}
			return err
		})
		if state, _ := head(t, c, "asker"); err != nil || timeouts != 2 || !slices.Equal(state.Heard, []string{"yes"}) {
			t.Errorf("heard %q after %d timeouts: %v", state.Heard, timeouts, err)
		}
		empty(t, c, "manager")
	})
}

// Claim: a person's answers remove old withdrawn questions from the inbox, and keep the recent ones.
func TestAnswer_ConsumesOldWithdrawnQuestions(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		createPerson(t, c)
		const withdrawn = 1050
		for i := range withdrawn/50 + 1 {
			var opts []client.SaveOption
			for range 50 {
				opts = append(opts, client.EmitQuestion("manager", client.NewQuestionID(), nil))
			}
			if i < withdrawn/50 {
				opts = append(opts, client.Finish())
			}
			if _, err := c.Agent(fmt.Sprint("asker-", i)).Save(t.Context(), nil, opts...); err != nil {
				t.Fatal(err)
			}
		}
		if err := agent.Answer(t.Context(), c, "manager", waitingQuestions(t, c)[0].Number, nil); err != nil {
			t.Fatal(err)
		}
		left := 0
		for m, err := range c.Agent("manager").Messages(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			if m.Withdrawn() != "" {
				left++
			}
		}
		if left != 1000 {
			t.Errorf("%d withdrawn questions are left, want 1000", left)
		}
	})
}
