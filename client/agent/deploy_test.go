// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

// These tests run each row of docs/agent-deploy.md with two builds, forwards and back: first the change,
// and then the advice.

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// deployment is an agent that several builds run in turn.
type deployment struct {
	t      *testing.T
	client *client.Client
	name   string
}

// deploy runs each function with a new agent.
func deploy(t *testing.T, tests ...func(d deployment)) {
	t.Helper()
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		for _, test := range tests {
			test(deployment{t, c, hawser.NewSessionID().String()})
		}
	})
}

// runStep runs one step of a build, and returns the error of Run.
func runStep[S any](ctx context.Context, d deployment, cfg agent.Config[S], step agent.Step[S]) error {
	cfg.Name = d.name
	cfg.Logger = slog.New(slog.DiscardHandler)
	return agent.Run(ctx, d.client, cfg, func(ctx context.Context, turn *agent.Turn[S]) error {
		return errors.Join(step(ctx, turn), agent.Done)
	})
}

// tryChange runs a build that changes the state once.
func tryChange[S any](d deployment, cfg agent.Config[S], change func(*S)) error {
	return runStep(d.t.Context(), d, cfg, func(_ context.Context, turn *agent.Turn[S]) error {
		change(turn.State)
		return nil
	})
}

func runChange[S any](d deployment, change func(*S)) {
	d.t.Helper()
	d.check(tryChange(d, agent.Config[S]{}, change))
}

func (d deployment) check(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d deployment) expectState(want string) {
	d.t.Helper()
	cp, err := d.client.Agent(d.name).Restore(d.t.Context())
	d.check(err)
	if string(cp.State) != want {
		d.t.Errorf("got the state %s, want %s", cp.State, want)
	}
}

func (d deployment) expectSchemaError(err error) {
	d.t.Helper()
	if _, ok := errors.AsType[*agent.SchemaError](err); !ok {
		d.t.Errorf("got %v, want a SchemaError", err)
	}
}

// Claim: New does not set a new field of an existing agent. A value from the step survives the old build.
func TestDeploy_NewField(t *testing.T) {
	deploy(t, func(d deployment) {
		book := func(s *oldSeat) { s.Bookings++ }
		runChange(d, book)
		cfg := agent.Config[newSeat]{New: func() *newSeat { return &newSeat{Price: 20} }}
		d.check(tryChange(d, cfg, func(*newSeat) {}))
		d.expectState(`{"Bookings":1,"Price":0}`)

		runChange(d, func(s *newSeat) {
			if s.Price == 0 {
				s.Price = 20
			}
		})
		runChange(d, book)
		runChange(d, func(s *newSeat) { s.Bookings++ })
		d.expectState(`{"Bookings":3,"Price":20}`)
	})
}

// Claim: an old build can change an item with a new field only through a pointer.
func TestDeploy_NewFieldInItems(t *testing.T) {
	deploy(t, func(d deployment) {
		runChange(d, func(s *[]oldSeat) { *s = make([]oldSeat, 2) })
		runChange(d, func(s *[]newSeat) { (*s)[0].Price = 20 })
		d.expectSchemaError(tryChange(d, agent.Config[[]oldSeat]{}, func(s *[]oldSeat) { (*s)[0].Bookings++ }))

		runChange(d, func(s *[]*oldSeat) { (*s)[0].Bookings++ })
		runChange(d, func(s *[]*newSeat) { (*s)[1].Bookings++ })
		d.expectState(`[{"Bookings":1,"Price":20},{"Bookings":1,"Price":0}]`)
	})
}

type openOrder[T any] struct{ Open T }

// Claim: an old build carries a new field into the next value neither of a struct nor of a pointer.
func TestDeploy_NewFieldInResetStruct(t *testing.T) {
	deploy(t, func(d deployment) {
		runChange(d, func(s *openOrder[newSeat]) { s.Open = newSeat{1, 20} })
		d.expectSchemaError(tryChange(d, agent.Config[openOrder[oldSeat]]{}, func(s *openOrder[oldSeat]) { s.Open = oldSeat{} }))
		d.expectSchemaError(tryChange(d, agent.Config[openOrder[oldSeat]]{}, func(s *openOrder[oldSeat]) { s.Open = oldSeat{2} }))
		runChange(d, func(*openOrder[oldSeat]) {})
		d.expectState(`{"Open":{"Bookings":1,"Price":20}}`)
	}, func(d deployment) {
		runChange(d, func(s *openOrder[*oldSeat]) { s.Open = &oldSeat{1} })
		runChange(d, func(s *openOrder[*newSeat]) { s.Open.Price = 20 })
		replace := func(s *openOrder[*oldSeat]) { s.Open = &oldSeat{2} }
		d.expectSchemaError(tryChange(d, agent.Config[openOrder[*oldSeat]]{}, replace))
		runChange(d, func(s *openOrder[*oldSeat]) { s.Open = nil })
		runChange(d, replace)
		runChange(d, func(*openOrder[*newSeat]) {})
		d.expectState(`{"Open":{"Bookings":2,"Price":0}}`)
	})
}

// Claim: an old build rolls back a value that its check rejects, unless the value has a new schema.
func TestDeploy_RejectedValue(t *testing.T) {
	old := agent.Config[string]{Check: func(status *string) error {
		if *status != "open" {
			return errors.New("unknown status")
		}
		return nil
	}}
	set := func(value string) func(*string) { return func(status *string) { *status = value } }
	keep := func(*string) {}
	deploy(t, func(d deployment) {
		d.check(tryChange(d, old, set("open")))
		runChange(d, set("disputed"))
		d.check(tryChange(d, old, keep))
		d.expectState(`"open"`)
	}, func(d deployment) {
		d.check(tryChange(d, old, set("open")))
		forwards := agent.Migration{To: "2", Migrate: func(data []byte) ([]byte, error) { return slices.Clone(data), nil }}
		d.check(tryChange(d, agent.Config[string]{Schema: "2", Migrations: []agent.Migration{forwards}}, set("disputed")))
		d.expectSchemaError(tryChange(d, old, keep))
		d.expectState(`"disputed"`)

		back := old
		back.Migrations = []agent.Migration{{From: "2", Migrate: func([]byte) ([]byte, error) { return []byte(`"open"`), nil }}}
		d.check(tryChange(d, back, keep))
		d.check(tryChange(d, old, keep))
		d.expectState(`"open"`)
	})
}

// checkHandover lets one build write value into a state, a message and an effect, and another read them.
func checkHandover[W any, R comparable](value W, want R) func(deployment) {
	return func(d deployment) {
		ctx := d.t.Context()
		d.check(runStep(ctx, d, agent.Config[W]{}, func(ctx context.Context, turn *agent.Turn[W]) error {
			*turn.State = value
			_, err := client.EffectJSON(ctx, turn, "quote", hawser.OnUnknownRetry, func(context.Context, string) (W, error) { return value, nil })
			return err
		}))
		_, err := client.SendJSON(ctx, d.client, d.name, value)
		d.check(err)
		d.check(runStep(ctx, d, agent.Config[R]{}, func(ctx context.Context, turn *agent.Turn[R]) error {
			m, err := turn.Message(ctx)
			if err != nil {
				return err
			}
			message, err := client.DecodeJSON[R](m.Payload)
			if err != nil {
				return err
			}
			result, err := client.EffectJSON(ctx, turn, "quote", hawser.OnUnknownRetry, func(context.Context, string) (none R, err error) {
				return none, errors.New("the effect has run again")
			})
			if got := [...]R{*turn.State, message, result}; got != [...]R{want, want, want} {
				d.t.Errorf("%T to %T: got %v, want %v in each", value, want, got, want)
			}
			return err
		}))
	}
}

// Claim: a renamed field reads as zero, unless it keeps its JSON name.
func TestDeploy_RenamedField(t *testing.T) {
	type old struct{ Amount int }
	type renamed struct{ Cents int }
	type tagged struct {
		Cents int `json:"Amount"`
	}
	deploy(t,
		checkHandover(old{5}, renamed{}), checkHandover(renamed{5}, old{}),
		checkHandover(old{5}, tagged{5}), checkHandover(tagged{5}, old{5}),
	)
}

// process runs one step of a build in the background, until stop is called.
func (d deployment) process(cfg agent.Config[string], step agent.Step[string]) (stop func()) {
	ctx, cancel := context.WithCancel(d.t.Context())
	var running sync.WaitGroup
	running.Go(func() { runStep(ctx, d, cfg, step) })
	time.Sleep(time.Second)
	return func() {
		cancel()
		running.Wait()
	}
}

// ask starts a build that appends the answer to a question to its state.
func (d deployment) ask(question string) (stop func()) {
	return d.process(agent.Config[string]{}, func(ctx context.Context, turn *agent.Turn[string]) error {
		answer, err := client.AskJSON[string](ctx, turn, d.name+"/manager", question)
		*turn.State += answer
		return err
	})
}

// answerOldest answers the oldest of the pending questions, whose number it checks.
func (d deployment) answerOldest(pending int, answer string) {
	d.t.Helper()
	cp, err := d.client.Agent(d.name + "/manager").Restore(d.t.Context())
	d.check(err)
	if len(cp.Messages) != pending {
		d.t.Fatalf("got %d pending questions, want %d", len(cp.Messages), pending)
	}
	d.check(agent.Answer(d.t.Context(), d.client, d.name+"/manager", cp.Messages[0].Number, []byte(answer)))
	time.Sleep(time.Second)
}

// Claim: a changed question ignores the answer to a pending one. No answer is lost if none is pending.
func TestDeploy_ChangedQuestion(t *testing.T) {
	deploy(t, func(d deployment) {
		saveFirst(d.t, d.client, d.name+"/manager")
		d.ask("Refund?")()
		defer d.ask("Pay back?")()
		d.answerOldest(2, "old")
		d.answerOldest(1, "new")
		d.expectState(`"new"`)
	}, func(d deployment) {
		saveFirst(d.t, d.client, d.name+"/manager")
		for _, question := range []string{"Refund?", "Pay back?", "Refund?"} {
			stop := d.ask(question)
			d.answerOldest(1, "y")
			stop()
		}
		d.expectState(`"yyy"`)
	})
}

// stopDuringCall stops a build during a call of 20 s, and checks the effect that the next owner finds.
func (d deployment) stopDuringCall(id string, grace time.Duration, want hawser.EffectState) {
	d.t.Helper()
	call := func(ctx context.Context, _ string) ([]byte, error) {
		select {
		case <-time.After(20 * time.Second):
			return nil, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	d.process(agent.Config[string]{Grace: grace}, func(ctx context.Context, turn *agent.Turn[string]) error {
		_, err := turn.Effect(ctx, id, hawser.OnUnknownAsk, call)
		return err
	})()
	effect, err := d.client.Agent(d.name).ShowEffect(d.t.Context(), id)
	d.check(err)
	if effect.State != want {
		d.t.Errorf("%s: got the state %v, want %v", id, effect.State, want)
	}
}

// Claim: a stop leaves a long effect open, unless Grace exceeds the call.
func TestDeploy_LongCall(t *testing.T) {
	deploy(t, func(d deployment) {
		runChange(d, func(*string) {})
		d.stopDuringCall("forwards", time.Minute, hawser.EffectDone)
		d.stopDuringCall("back", time.Minute, hawser.EffectDone)
		d.stopDuringCall("default", 0, hawser.EffectOpen)
	})
}

// Claim: a struct keeps the keys that a program with exact names reads, with or without tags. A map stands for
// that program.
func TestDeploy_OtherLanguage(t *testing.T) {
	type untagged struct{ Credits int }
	type tagged struct {
		Credits int `json:"credits"`
	}
	create := func(s *map[string]int) { *s = map[string]int{"credits": 1} }
	add := func(s *map[string]int) { (*s)["credits"]++ }
	deploy(t, func(d deployment) {
		runChange(d, create)
		runChange(d, func(s *untagged) { s.Credits++ })
		runChange(d, add)
		d.expectState(`{"credits":3}`)
	}, func(d deployment) {
		runChange(d, create)
		runChange(d, func(s *tagged) { s.Credits++ })
		runChange(d, add)
		d.expectState(`{"credits":3}`)
	})
}
