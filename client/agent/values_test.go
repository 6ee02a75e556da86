// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

// refunder loses its refunds.
type refunder struct {
	Requests int
	refunded []string
}

func (d deployment) expectRefusal(err error) {
	d.t.Helper()
	if !errors.Is(err, hawser.ErrInvalid) || !strings.Contains(err.Error(), ".refunded would be lost: the field is unexported; export it") {
		d.t.Errorf("got %v, want ErrInvalid with the field and the remedy", err)
	}
}

// indented is a codec of the program's own.
type indented struct{ agent.Codec }

func (indented) Encode(state any) ([]byte, error) { return json.MarshalIndent(state, "", "") }

// Claim: every save is checked, with any codec. A refused step stores neither its state nor its messages.
func TestValues_RefusedStep(t *testing.T) {
	check := func(codec agent.Codec) func(deployment) {
		return func(d deployment) {
			cfg, _ := config(d.name)
			d.expectRefusal(agent.Run(d.t.Context(), d.client, agent.Config[refunder]{Name: d.name, Codec: codec, Logger: cfg.Logger},
				func(ctx context.Context, turn *agent.Turn[refunder]) error {
					turn.State.Requests++
					if turn.State.Requests == 7 {
						turn.State.refunded = []string{"17"}
						turn.Send(d.name, nil)
						_, err := turn.Save(ctx)
						d.expectRefusal(err)
					}
					return nil
				}))
			got, err := client.RestoreJSON[refunder](d.t.Context(), d.client.Agent(d.name))
			d.check(err)
			if got.Requests != 6 {
				d.t.Errorf("got %d requests, want 6", got.Requests)
			}
			empty(d.t, d.client, d.name)
		}
	}
	deploy(t, check(agent.JSON), check(indented{agent.JSON}))
}

// Claim: every typed helper refuses a value that would lose data.
func TestValues_RefusedByHelpers(t *testing.T) {
	deploy(t, func(d deployment) {
		value := refunder{refunded: []string{"17"}}
		refuse := func(_ any, err error) {
			d.t.Helper()
			d.expectRefusal(err)
		}
		d.check(runStep(d.t.Context(), d, agent.Config[int]{}, func(ctx context.Context, turn *agent.Turn[int]) error {
			d.expectRefusal(turn.SendJSON(d.name, value))
			d.expectRefusal(turn.AnswerJSON(hawser.Message{}, value))
			refuse(client.AskJSON[string](ctx, turn, d.name, value))
			refuse(client.SendJSON(ctx, d.client, d.name, value))
			refuse(client.TransactJSON(ctx, d.client, client.Txn{}, map[string]refunder{d.name: value}))
			refuse(client.SaveJSON(ctx, d.client.Agent("other"), value))
			refuse(turn.Claim().SaveJSON(ctx, value))
			return nil
		}))
		empty(d.t, d.client, d.name)
	})
}

// Claim: an effect's call is not made if its type shows a loss. A result that is refused later causes no
// second call.
func TestValues_RefusedEffect(t *testing.T) {
	deploy(t, func(d deployment) {
		ctx, a := d.t.Context(), d.client.Agent(d.name)
		saveFirst(d.t, d.client, d.name)
		calls := 0
		_, err := client.EffectJSON(ctx, a, "typed", hawser.OnUnknownRetry, func(context.Context, string) (*refunder, error) {
			calls++
			return nil, errors.New("the call was made")
		})
		d.expectRefusal(err)
		untyped := func(context.Context, string) (any, error) {
			calls++
			return refunder{refunded: []string{"17"}}, nil
		}
		_, err = client.EffectJSON(ctx, a, "untyped", hawser.OnUnknownRetry, untyped)
		d.expectRefusal(err)
		if _, err = client.EffectJSON(ctx, a, "untyped", hawser.OnUnknownRetry, untyped); !errors.Is(err, hawser.ErrEffectResultGone) {
			d.t.Errorf("the repeat got %v, want ErrEffectResultGone", err)
		}
		if calls != 1 {
			d.t.Errorf("got %d calls, want 1", calls)
		}
	})
}

// Claim: an agent votes no if its next state would lose data, and names the field.
func TestValues_RefusedVote(t *testing.T) {
	deploy(t, func(d deployment) {
		runChange(d, func(*refunder) {})
		cfg := agent.Config[refunder]{}
		cfg.Participant.Prepare = func(_ context.Context, s *refunder, _ client.TxnRequest) (*refunder, error) {
			s.Requests++
			s.refunded = []string{"17"}
			return s, nil
		}
		rollbacks := 0
		cfg.Participant.Rollback = func(context.Context, hawser.TxnID) error {
			rollbacks++
			return nil
		}
		d.check(runStep(d.t.Context(), d, cfg, func(ctx context.Context, turn *agent.Turn[refunder]) error {
			return turn.Wait(ctx, func(ctx context.Context) error {
				_, err := d.client.Transact(ctx, client.Txn{Timeout: time.Minute, Participants: []client.TxnTask{{Agent: d.name}}})
				if !errors.Is(err, hawser.ErrTxnAborted) || agent.IsTransient(err) || !strings.Contains(err.Error(), "state.refunded") {
					d.t.Errorf("got %v, want a no vote that names the field", err)
				}
				return nil
			})
		}))
		if rollbacks == 0 {
			d.t.Error("the work of Prepare was not rolled back")
		}
		d.expectState(`{"Requests":0}`)
	})
}

// Claim: a large integer in an interface keeps its digits, and invalid UTF-8 is replaced.
func TestValues_Exact(t *testing.T) {
	type state = map[string]any
	deploy(t, checkStored(&state{"id": int64(1<<53 + 1), "n": 1.5, "ids": []uint64{1 << 60, 1<<64 - 1}}), func(d deployment) {
		runChange(d, func(s *state) { *s = state{"text": "Zo\xc3"} })
		runChange(d, func(s *state) {
			if got := (*s)["text"]; got != "Zo\ufffd" {
				d.t.Errorf("got %q, want the replacement character", got)
			}
		})
	})
}
