// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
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
		simtest.AwaitLevel(t, c)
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
		simtest.AwaitLevel(t, c)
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

// Claim: a program's null becomes a zero value with a warning, unless the type can represent null.
func TestAskJSON_NullOfAProgram(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		simtest.AwaitLevel(t, c)
		answerer, _ := config("answerer")
		start(t, c, answerer, func(ctx context.Context, turn *agent.Turn[tally]) error {
			q, err := turn.Message(ctx)
			if err != nil {
				return err
			}
			return turn.AnswerJSON(q, nil)
		})
		var log strings.Builder
		cfg := agent.Config[tally]{Name: "asker", Logger: slog.New(slog.NewTextHandler(&log, nil))}
		err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			if _, err := client.AskJSON[*int](ctx, turn, "answerer", "How many?"); err != nil {
				return err
			}
			if _, err := client.AskJSON[int](ctx, turn, "answerer", "How many?"); err != nil {
				return err
			}
			return agent.Done
		})
		if got := log.String(); err != nil || strings.Count(got, "zero value") != 1 || !strings.Contains(got, "type=int") {
			t.Errorf("got %v and this log, want one warning for int:\n%s", err, got)
		}
	})
}

// Claim: every typed helper names a lost field, in the log of the runner or the client that it was given.
func TestJSON_HelpersWarn(t *testing.T) {
	type lossy struct{ secret int }
	simtest.Run(t, func(t *testing.T) {
		var clientLog, runnerLog strings.Builder
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, Logger: slog.New(slog.NewTextHandler(&clientLog, nil))})
		if err != nil {
			t.Fatal(err)
		}
		value := lossy{1}
		run := func(context.Context, string) (lossy, error) { return value, nil }
		cfg := agent.Config[tally]{Name: "a", Logger: slog.New(slog.NewTextHandler(&runnerLog, nil))}
		err = agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			turn.SendJSON("a", value)
			turn.AnswerJSON(hawser.Message{}, value)
			client.AskJSON[string](ctx, turn, "missing", value)
			client.EffectJSON(ctx, turn, "1", hawser.OnUnknownRetry, run)

			client.SendJSON(ctx, c, "a", value)
			client.AskJSON[string](ctx, c, "missing", value)
			client.EffectJSON(ctx, turn.Claim(), "2", hawser.OnUnknownRetry, run)
			client.TransactJSON(ctx, c, client.Txn{Timeout: time.Second}, map[string]lossy{"missing": value})
			return agent.Done
		})
		if err := errors.Join(err, c.Close()); err != nil {
			t.Fatal(err)
		}
		for _, log := range []string{clientLog.String(), runnerLog.String()} {
			if got := strings.Count(log, "field=value.secret"); got != 4 {
				t.Errorf("got %d warnings, want 4:\n%s", got, log)
			}
		}
	})
}
