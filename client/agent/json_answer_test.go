// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// checkAnswers lets a person give the answers in order, and checks that the agent accepts only the last
// one. The step times out and is repeated between the answers.
func checkAnswers[T any](t *testing.T, c *client.Client, want T, answers ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	var person sync.WaitGroup
	defer person.Wait()
	defer cancel()
	person.Go(func() {
		given := 0
		for m, err := range c.Agent("manager").Inbox(ctx) { //nolint:contextcheck // the last answer's call may outlast ctx
			if err != nil {
				break
			}
			time.Sleep(1500 * time.Millisecond) // virtual time
			if err := agent.Answer(t.Context(), c, "manager", m.Number, []byte(answers[given])); err != nil {
				t.Error(err)
			}
			if given++; given == len(answers) {
				return
			}
		}
		t.Errorf("%q: the person was asked only %d times", answers, given)
	})
	var got T
	cfg, _ := config("asker/" + hawser.NewSessionID().String())
	err := agent.Run(ctx, c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) (err error) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if got, err = client.AskJSON[T](ctx, turn, "manager", "Refund?"); err != nil {
			return err
		}
		return agent.Done
	})
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%q: got %#v and %v, want %#v", answers, got, err, want)
	}
	empty(t, c, "manager")
	empty(t, c, cfg.Name)
}

// Claim: any text answers a question for a string. For other types, the person is asked once more for
// each answer that cannot be decoded, even if the step is repeated.
func TestAskJSON_Person(t *testing.T) {
	type verdict string
	type decision struct{ Approved bool }
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		if _, err := c.Agent("manager").Save(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		for _, text := range []string{"yes", "42", "true", "null", `{"a":1}`, " two\nlines", `"a" or "b"`, ""} {
			checkAnswers(t, c, text, text)
		}
		checkAnswers(t, c, "yes", "yes\r\n")
		checkAnswers(t, c, "yes", `"yes"`)
		checkAnswers(t, c, verdict("42"), "42\n")
		checkAnswers(t, c, new("yes"), "yes")
		checkAnswers[any](t, c, "yes", "yes\n")
		checkAnswers[any](t, c, 42.0, "42")
		checkAnswers(t, c, 42, "many", "", "null", "4.2", "42\n")
		checkAnswers(t, c, decision{true}, "yes", `{"ok":true}`, `{"approved":true,"note":"x"}`)
		checkAnswers(t, c, decision{}, `{}`, `{"approved":null}`, `{"approved":false,"note":"x"}`)
		checkAnswers(t, c, &decision{}, `{}`, `{"approved":false}`)
		checkAnswers(t, c, struct{ D decision }{}, `{"d":{"ok":true}}`, `{"d":{"approved":false}}`)
		checkAnswers(t, c, struct{ Limit *int }{}, `{"limt":1}`, `{"limit":null}`)
		checkAnswers(t, c, struct{}{}, "null")
		// The decoder of slog.Level rejects null, and INFO is its zero value.
		checkAnswers(t, c, struct{ Level slog.Level }{slog.LevelWarn}, `{"level":"WARN"}`)
		checkAnswers(t, c, struct{ Level slog.Level }{}, `{"level":"INFO"}`)
	})
}

// Claim: a program is not asked again after an unusable answer, until an operator drops that answer.
func TestAskJSON_UnusableAnswerOfAProgram(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		answerer, _ := config("answerer")
		start(t, c, answerer, func(ctx context.Context, turn *agent.Turn[tally]) error {
			q, err := turn.Message(ctx)
			if err != nil {
				return err
			}
			if turn.State.N++; turn.State.N == 1 {
				return turn.AnswerJSON(q, "many")
			}
			return turn.AnswerJSON(q, turn.State.N)
		})
		got := 0
		run := func() error {
			cfg, _ := config("asker")
			return agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) (err error) {
				if got, err = client.AskJSON[int](ctx, turn, "answerer", "How many?"); err != nil {
					return err
				}
				return agent.Done
			})
		}
		remedy := fmt.Sprint("message drop asker ", aged.Message(1))
		for range 2 {
			if err := run(); !errors.Is(err, hawser.ErrInvalid) || !strings.Contains(err.Error(), remedy) {
				t.Fatalf("got %v, want ErrInvalid with the remedy", err)
			}
		}
		if err := c.Agent("asker").DropMessage(t.Context(), aged.Message(1), client.Drop{Reason: "no number"}); err != nil {
			t.Fatal(err)
		}
		if err := run(); !errors.Is(err, hawser.ErrRefused) {
			t.Fatalf("after the drop: got %v, want ErrRefused", err)
		}
		if err := run(); err != nil || got != 2 {
			t.Errorf("got %d and %v, want the second answer", got, err)
		}
	})
}

// fixedAnswer answers every question as a program.
type fixedAnswer string

func (a fixedAnswer) Ask(context.Context, string, []byte, ...client.MessageOption) (hawser.Message, error) {
	return hawser.Message{Agent: hawser.AgentID{Namespace: "default", Name: "asker"}, Number: 7, Payload: []byte(a)}, nil
}

// checkProgram checks which of a program's answers are usable as a T.
func checkProgram[T any](t *testing.T, usable, unusable []string) {
	t.Helper()
	for _, answer := range usable {
		if got, err := client.AskJSON[T](t.Context(), fixedAnswer(answer), "pricer", "a rope"); err != nil {
			t.Errorf("%s as a %T: %v", answer, got, err)
		}
	}
	for _, answer := range unusable {
		got, err := client.AskJSON[T](t.Context(), fixedAnswer(answer), "pricer", "a rope")
		if !errors.Is(err, hawser.ErrInvalid) || !strings.Contains(err.Error(), "message drop asker 7") {
			t.Errorf("%s: got %#v and %v, want ErrInvalid with the remedy", answer, got, err)
		}
	}
}

// decodedQuote reads a member that has no field of its name.
type decodedQuote struct{ Price int }

func (q *decodedQuote) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, &struct{ Cost *int }{&q.Price})
}

// Claim: a program's error report never becomes a zero value, and a zero value that the program means is usable.
func TestAskJSON_ErrorReport(t *testing.T) {
	type quote struct {
		Product string
		Price   int
	}
	reports := []string{`{"error":"no such product"}`, `{"detail":{"code":404}}`, `{"price":0,"error":"x"}`, `{"product":"rope","Error":{"code":1}}`, `"failed"`}
	zeros := []string{`{"price":0}`, `{"price":0,"note":"free"}`, `{"price":0,"error":null}`, `{"price":0,"error":""}`}
	checkProgram[quote](t, append(zeros, `{"product":"rope","price":1,"error":"slow"}`), append(reports, `null`, `{}`))
	checkProgram[*quote](t, append(zeros, `null`), reports)
	checkProgram[struct{ Price *int }](t, append(zeros, `{}`), reports[:2])
	checkProgram[struct{ Error string }](t, reports[:1], reports[1:2])
	checkProgram[struct{ Result quote }](t, []string{`{"result":{"price":0,"note":"x"}}`}, []string{`{"result":{"error":"x"}}`})
	checkProgram[decodedQuote](t, []string{`{"cost":0}`}, reports)
	checkProgram[struct{}](t, []string{`null`, `{"ok":true}`}, reports[:1])
	checkProgram[int](t, []string{`0`}, append(reports, `null`))
	checkProgram[string](t, reports, []string{`null`})
	checkProgram[[]int](t, []string{`null`, `[]`}, reports)
	checkProgram[any](t, append(reports, `null`), nil)
}
