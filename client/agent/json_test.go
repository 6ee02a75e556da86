// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"log"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: the typed helpers write plain JSON, reject a value that has none, and a healthy program that
// uses them logs nothing.
func TestJSON_HealthyProgram(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := dial(t, simtest.StartCluster(t, 1, simtest.InMemory))
		var logged strings.Builder
		defer log.SetOutput(log.Writer())
		log.SetOutput(&logged)
		err := agent.Run(t.Context(), c, agent.Config[tally]{Name: "a"}, func(ctx context.Context, turn *agent.Turn[tally]) error {
			_, txnErr := client.TransactJSON(ctx, c, client.Txn{}, map[string]any{"a": t.Fail})
			for _, err := range []error{txnErr, turn.SendJSON("a", t.Fail), turn.AnswerJSON(hawser.Message{}, t.Fail)} {
				if !errors.Is(err, hawser.ErrInvalid) {
					t.Errorf("sending a function returned %v", err)
				}
			}
			return errors.Join(turn.SendJSON("a", map[string]string{"to": "<Zoë>"}), agent.Done)
		})
		cp, restoreErr := c.Agent("a").Restore(t.Context())
		if err := errors.Join(err, restoreErr); err != nil || len(cp.Messages) != 1 || string(cp.Messages[0].Payload) != `{"to":"<Zoë>"}` {
			t.Errorf("got the messages %+v, and the error %v", cp.Messages, err)
		}
		if logged.Len() > 0 {
			t.Errorf("a healthy program has logged:\n%s", &logged)
		}
	})
}

// Claim: EffectJSON reads the results that Python, TypeScript and an operator record, and the first call
// returns what a repetition returns.
func TestEffectJSON_Results(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		ctx, a := t.Context(), simtest.Start(t).Agent("a")
		if _, err := a.Save(ctx, nil); err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			id, recorded, want string
			err                error
		}{
			{"json", `"paid"`, "paid", nil},
			{"none", ``, "", nil},
			{"text", `receipt 1`, "receipt 1", nil},
			{"number", `4711`, "4711", nil},
			{"typed", `{"hawser_result_types":[],"hawser_result":"1.50"}`, "1.50", nil},
			{"other", `{"n":1}`, "", hawser.ErrInvalid},
		} {
			a.Effect(ctx, c.id, hawser.OnUnknownAsk, func(context.Context, string) ([]byte, error) { return []byte(c.recorded), nil })
			got, err := client.EffectJSON(ctx, a, c.id, hawser.OnUnknownAsk, func(context.Context, string) (string, error) { return "again", nil })
			if got != c.want || !errors.Is(err, c.err) {
				t.Errorf("%s: got %q and %v, want %q and %v", c.id, got, err, c.want, c.err)
			}
		}
		calls := 0
		for range 2 {
			got, err := client.EffectJSON(ctx, a, "count", hawser.OnUnknownRetry, func(context.Context, string) (any, error) { calls++; return 1, nil })
			if got != 1.0 || err != nil {
				t.Errorf("got %#v and %v, want the float64 1", got, err)
			}
			_, err = client.EffectJSON(ctx, a, "func", hawser.OnUnknownRetry, func(context.Context, string) (any, error) { calls++; return t.Fail, nil })
			if err == nil || calls != 2 {
				t.Errorf("a result without JSON: got %v after %d calls, want an error after 2", err, calls)
			}
		}
	})
}
