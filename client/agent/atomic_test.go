// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/call"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

var errModelDown = call.Transient(errors.New("the model is away"))

// longTTL sets a TTL that lets an agent keep its claim on a busy machine.
func longTTL(c *agent.Config[tally]) { c.TTL = time.Minute }

// transactWith runs a transaction that records a text in the state of an agent configured with
// [hears].
func transactWith(ctx context.Context, c *client.Client, name, what string) error {
	_, err := c.Transact(ctx, client.Txn{Participants: ask(name, what), Timeout: time.Minute})
	return err
}

// saveFirst gives agents a first version.
func saveFirst(t *testing.T, c *client.Client, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := client.SaveJSON(t.Context(), c.Agent(name), tally{}); err != nil {
			t.Fatal(err)
		}
	}
}

// waitingFor returns the payloads in an agent's inbox.
func waitingFor(t *testing.T, c *client.Client, name string) (payloads []string) {
	t.Helper()
	for m, err := range c.Agent(name).Messages(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		payloads = append(payloads, string(m.Payload))
	}
	return payloads
}

// Claim: a transaction within Wait saves none of the step's changes. If the step then fails or is
// stopped, it runs again with its message, and its changes and messages take effect once.
func TestTurn_WaitIsAtomic(t *testing.T) {
	for name, failure := range map[string]error{"outage": errModelDown, "another run": errors.New("broken")} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				c := simtest.Start(t)
				saveFirst(t, c, "a", "shop")
				if _, err := c.Send(t.Context(), "a", []byte("job")); err != nil {
					t.Fatal(err)
				}
				cfg, _ := config("a", hears, longTTL)
				attempts := 0
				step := func(ctx context.Context, turn *agent.Turn[tally]) error {
					if attempts++; len(waitingFor(t, c, "a")) == 0 { //nolint:contextcheck // the test inspects the inbox with its own context, not with the step's
						return errors.New("the job is lost")
					}
					m, err := turn.Message(ctx)
					if err != nil {
						return err
					}
					turn.State.N++
					turn.Send("shop", m.Payload)
					if err := turn.Wait(ctx, func(ctx context.Context) error { return transactWith(ctx, c, "a", fmt.Sprint("paid ", attempts)) }); err != nil {
						return err
					}
					if attempts == 1 {
						return failure
					}
					return agent.Done
				}
				err := agent.Run(t.Context(), c, cfg, step)
				if errors.Is(err, failure) {
					err = agent.Run(t.Context(), c, cfg, step)
				}
				if state, _ := head(t, c, "a"); err != nil || state.N != 1 || !slices.Equal(state.Heard, []string{"paid 1", "paid 2"}) {
					t.Errorf("the state is %+v; %v", state, err)
				}
				if orders := waitingFor(t, c, "shop"); len(orders) != 1 {
					t.Errorf("the shop has got %q", orders)
				}
				empty(t, c, "a")
			})
		})
	}
}

// Claim: a transaction must be accepted for both the saved state and the state of the waiting step.
// If the second Prepare votes no, the external work of the first is rolled back.
func TestTurn_WaitVotesForBothStates(t *testing.T) {
	t.Parallel()
	c := hawsertest.Start(t)
	var prepared atomic.Bool
	cfg, _ := config("a", longTTL, func(cfg *agent.Config[tally]) {
		cfg.Participant.Prepare = func(_ context.Context, state *tally, _ client.TxnRequest) (*tally, error) {
			if state.N--; state.N < 0 {
				return nil, client.VoteNo("no funds")
			}
			prepared.Store(true)
			return state, nil
		}
		cfg.Participant.Rollback = func(context.Context, hawser.TxnID) error {
			prepared.Store(false)
			return nil
		}
	})
	err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
		pay := func(ctx context.Context) error { return transactWith(ctx, c, "a", "") }
		turn.State.N = 1
		if err := turn.Wait(ctx, pay); !errors.Is(err, hawser.ErrTxnAborted) {
			t.Errorf("paid with what is not saved: %v", err)
		}
		if _, err := turn.Save(ctx); err != nil {
			return err
		}
		turn.State.N = 0
		if err := turn.Wait(ctx, pay); !errors.Is(err, hawser.ErrTxnAborted) || prepared.Load() {
			t.Errorf("paid with what the step has spent: %v; still prepared: %t", err, prepared.Load())
		}
		turn.State.N = 5
		return errors.Join(turn.Wait(ctx, pay), agent.Done)
	})
	if state, _ := head(t, c, "a"); err != nil || state.N != 4 {
		t.Errorf("the state is %+v; %v", state, err)
	}
}

// Claim: a question is asked once even if transactions create versions before the step is repeated.
// Identical questions before and after a transaction are distinct.
func TestTurn_AskAcrossTransactions(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		saveFirst(t, c, "answerer")
		answerer, _ := config("answerer", longTTL)
		start(t, c, answerer, echo)
		cfg, _ := config("a", hears, longTTL)
		broken := errors.New("broken")
		for _, end := range []error{broken, broken, agent.Done} {
			err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
				for range 2 {
					err := turn.Wait(ctx, func(ctx context.Context) error {
						_, err := turn.Ask(ctx, "answerer", []byte("why?"))
						return errors.Join(err, transactWith(ctx, c, "a", "paid"))
					})
					if err != nil {
						return err
					}
				}
				return end
			})
			if err != nil && !errors.Is(err, broken) {
				t.Fatal(err)
			}
		}
		if state, _ := head(t, c, "answerer"); len(state.Heard) != 2 {
			t.Errorf("it was asked %q", state.Heard)
		}
		empty(t, c, "a")
	})
}

// Claim: if an agent asks a question in its first step, the cluster keeps the answer even while no
// process runs the agent.
func TestTurn_AskInFirstStep(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		saveFirst(t, c, "answerer")
		cfg, _ := config("a", longTTL)
		stop := start(t, c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			turn.State.N++
			_, err := turn.Ask(ctx, "answerer", []byte("why?"))
			return err
		})
		eventually(t, "it has asked", func() bool { return len(waitingFor(t, c, "answerer")) == 1 })
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		answerer, _ := config("answerer", longTTL)
		start(t, c, answerer, echo)
		eventually(t, "it is answered", func() bool { return len(waitingFor(t, c, "answerer")) == 0 })
		if answers := waitingFor(t, c, "a"); !slices.Equal(answers, []string{"re: why?"}) {
			t.Fatalf("the answers are %q", answers)
		}
		if state, _ := head(t, c, "a"); state.N != 0 {
			t.Errorf("a part of the step is saved: %+v", state)
		}
	})
}

// Claim: a step may start a transaction with its own agent, and sees the changes. A transaction
// from another goroutine waits for the step, which may be changing the state.
func TestRun_TransactionWithItself(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		cfg, _ := config("a", hears, longTTL)
		err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			turn.State.N++
			if err := transactWith(ctx, c, "a", "paid"); err != nil || len(turn.State.Heard) != 1 {
				t.Errorf("the step has %+v; %v", turn.State, err)
			}
			other := make(chan error)
			go func() {
				_, err := c.Transact(ctx, client.Txn{Participants: ask("a", "beside"), Timeout: 300 * time.Millisecond})
				other <- err
			}()
			if err := <-other; err == nil {
				t.Errorf("beside the step: %v", err)
			}
			return agent.Done
		})
		if state, _ := head(t, c, "a"); err != nil || state.N != 1 || !slices.Equal(state.Heard, []string{"paid"}) {
			t.Errorf("the state is %+v; %v", state, err)
		}
	})
}

// Claim: an agent's first version holds the state with which its first step began, even if
// Config.New returns a different state on a later call.
func TestRun_FirstVersionIsTheFirstState(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		saveFirst(t, c, "answerer")
		answerer, _ := config("answerer", longTTL)
		start(t, c, answerer, echo)
		for name, found := range map[string]func(context.Context, *agent.Turn[tally]) error{
			"asks": func(ctx context.Context, turn *agent.Turn[tally]) error {
				_, err := turn.Ask(ctx, "answerer", []byte("why?"))
				return err
			},
			"pays": func(ctx context.Context, _ *agent.Turn[tally]) error { return transactWith(ctx, c, "pays", "paid") },
		} {
			cfg, _ := config(name, hears, longTTL)
			first := tally{N: 7}
			cfg.New = func() *tally { return &first }
			broken := errors.New("broken")
			err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
				turn.State.N++
				return cmp.Or(found(ctx, turn), broken)
			})
			if state, _ := head(t, c, name); !errors.Is(err, broken) || state.N != 7 {
				t.Errorf("the agent that %s has %+v; %v", name, state, err)
			}
		}
	})
}

// Claim: an agent's first question is asked even if a transaction creates the first version
// concurrently.
func TestTurn_AskDuringFirstTransaction(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		saveFirst(t, c, "answerer")
		answerer, _ := config("answerer", longTTL)
		start(t, c, answerer, echo)
		cfg, _ := config("a", hears, longTTL)
		err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			asked := make(chan error, 1)
			ask := func(context.Context, hawser.TxnInfo) error { // Transact calls this function between the vote and the decision
				go func() {
					_, err := turn.Ask(ctx, "answerer", []byte("why?"))
					asked <- err
				}()
				time.Sleep(200 * time.Millisecond) // give Ask time to start; the test also passes if Ask starts later
				return nil
			}
			err := turn.Wait(ctx, func(ctx context.Context) error {
				txn := client.Txn{Participants: []client.TxnTask{{Agent: "a"}}, Timeout: time.Minute, Decide: ask}
				if _, err := c.Transact(ctx, txn); err != nil {
					return err
				}
				return <-asked
			})
			if err != nil {
				t.Errorf("the step has failed: %v", err)
			}
			return agent.Done
		})
		if state, _ := head(t, c, "answerer"); err != nil || len(state.Heard) != 1 {
			t.Errorf("it was asked %q; %v", state.Heard, err)
		}
	})
}

// rawCodec returns bytes that alias the state.
type rawCodec struct{}

func (rawCodec) ContentType() string { return "application/octet-stream" }

func (rawCodec) Encode(state any) ([]byte, error) {
	return *state.(*[]byte), nil //nolint:forcetypeassert // this test uses no other state type
}

func (rawCodec) Decode(data []byte, state any) error {
	*state.(*[]byte) = data //nolint:forcetypeassert // this test uses no other state type
	return nil
}

// Claim: a transaction saves none of a step's changes even if the codec's bytes alias the state.
func TestTurn_WaitWithSharedBytes(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		cfg := agent.Config[[]byte]{Name: "a", Codec: rawCodec{}, TTL: time.Minute, Logger: slog.New(slog.DiscardHandler)}
		cfg.Participant.Prepare = func(_ context.Context, state *[]byte, req client.TxnRequest) (*[]byte, error) {
			*state = append(*state, req.Payload...)
			return state, nil
		}
		broken := errors.New("broken")
		err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[[]byte]) error {
			if len(*turn.State) == 0 {
				*turn.State = []byte("old")
				return nil
			}
			copy(*turn.State, "new")
			return cmp.Or(transactWith(ctx, c, "a", " paid"), broken)
		})
		if cp, _ := c.Agent("a").Restore(t.Context()); !errors.Is(err, broken) || string(cp.State) != "old paid" {
			t.Errorf("the state is %q; %v", cp.State, err)
		}
	})
}
