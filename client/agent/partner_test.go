// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// onlyVotes is the step of an agent that only takes part in transactions.
func onlyVotes(ctx context.Context, turn *agent.Turn[tally]) error {
	return turn.Wait(ctx, func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	})
}

func noGrace(c *agent.Config[tally]) { c.Grace = time.Millisecond }

// awaitStalled waits until the log, the probe and the cluster all report that an agent is healthy
// and waits for a partner.
func awaitStalled(t *testing.T, c *client.Client, name, partner string, events *seen) {
	t.Helper()
	eventually(t, "it says for whom it waits", func() bool {
		if ended := events.of(agent.Ended); len(ended) > 0 {
			t.Fatalf("Run has ended: %v", ended[0].Err)
		}
		list, err := c.Agent(name).Health(t.Context())
		s := active(name)
		return err == nil && strings.Contains(s.WaitsFor, partner) && s.Ready && s.Problem == "" &&
			slices.ContainsFunc(events.of(agent.Stalled), func(e agent.Event) bool { return strings.Contains(e.Err.Error(), partner) }) &&
			slices.ContainsFunc(list, func(h hawser.InstanceHealth) bool {
				return h.Report.Waiting && h.Report.Problem == "" && strings.Contains(h.Report.WaitsFor, partner)
			})
	})
}

// Claim: an agent whose partner has not started waits for the partner and reports the wait. After
// the partner starts, it receives the agent's request once. A step that only sends a message is not
// repeated.
func TestRun_PartnerNotStarted(t *testing.T) {
	var c *client.Client // set by the running subtest
	for how, reach := range map[string]func(ctx context.Context, turn *agent.Turn[tally], partner string) error{
		"send": func(_ context.Context, turn *agent.Turn[tally], partner string) error {
			turn.Send(partner, []byte("hello"))
			return nil
		},
		"send-last": func(_ context.Context, turn *agent.Turn[tally], partner string) error {
			turn.Send(partner, []byte("hello"))
			return agent.Done
		},
		"send-save": func(ctx context.Context, turn *agent.Turn[tally], partner string) error {
			turn.Send(partner, []byte("hello"))
			_, err := turn.Save(ctx)
			return err
		},
		"client": func(ctx context.Context, _ *agent.Turn[tally], partner string) error {
			_, err := c.Send(ctx, partner, []byte("hello"))
			return err
		},
		"transact": func(ctx context.Context, _ *agent.Turn[tally], partner string) error {
			return transactWith(ctx, c, partner, "hello")
		},
	} {
		t.Run(how, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				c = simtest.Start(t)
				name, partner := "early-"+how, "late-"+how
				var attempts atomic.Int64
				cfg, events := config(name, longTTL)
				stop := start(t, c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
					if turn.State.N++; turn.State.N > 1 {
						return agent.Done
					}
					attempts.Add(1)
					return reach(ctx, turn, partner)
				})
				awaitStalled(t, c, name, partner, events)
				cfg, _ = config(partner, hears, longTTL, noGrace)
				start(t, c, cfg, onlyVotes)
				eventually(t, "it is done", func() bool { return len(events.of(agent.Ended)) == 1 })
				state, _ := client.RestoreJSON[tally](t.Context(), c.Agent(partner)) // the partner has a version only if a transaction created one
				if got, err := append(waitingFor(t, c, partner), state.Heard...), stop(); err != nil || !slices.Equal(got, []string{"hello"}) {
					t.Errorf("the partner has got %q; %v", got, err)
				}
				if strings.HasPrefix(how, "send") && attempts.Load() != 1 {
					t.Errorf("the step ran %d times", attempts.Load())
				}
			})
		})
	}
}

// Claim: a transaction whose partner is down or busy is retried until the partner votes, even if
// the program chose the transaction ID.
func TestRun_PartnerDoesNotVote(t *testing.T) {
	for _, how := range []string{"down", "busy"} {
		t.Run(how, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				c := simtest.Start(t)
				name, partner := "payer-"+how, "payee-"+how
				saveFirst(t, c, partner)
				payee, _ := config(partner, hears, longTTL, noGrace)
				stop := func() error { return nil }
				if how == "busy" {
					works := make(chan struct{})
					stop = start(t, c, payee, func(ctx context.Context, _ *agent.Turn[tally]) error {
						close(works)
						<-ctx.Done()
						return ctx.Err()
					})
					<-works
				}
				cfg, events := config(name, longTTL)
				start(t, c, cfg, func(ctx context.Context, _ *agent.Turn[tally]) error {
					if _, err := c.Transact(ctx, client.Txn{ID: name, Participants: ask(partner, "paid"), Timeout: time.Second}); err != nil {
						return err
					}
					return agent.Done
				})
				awaitStalled(t, c, name, partner, events)
				if err := stop(); err != nil {
					t.Fatal(err)
				}
				start(t, c, payee, onlyVotes)
				eventually(t, "it is done", func() bool { return len(events.of(agent.Ended)) == 1 })
				if state, _ := head(t, c, partner); events.of(agent.Ended)[0].Err != nil || len(state.Heard) != 1 {
					t.Errorf("the partner has %+v; %v", state, events.of(agent.Ended))
				}
			})
		})
	}
}

// Claim: Run returns an error if a partner votes no. If a partner does not exist, Run waits unless
// it is stopped or configured not to wait. In all cases, the step's changes are not saved.
func TestRun_PartnerEndsRun(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		saveFirst(t, c, "miser")
		miser, _ := config("miser", longTTL, noGrace, func(cfg *agent.Config[tally]) {
			cfg.Participant.Prepare = func(context.Context, *tally, client.TxnRequest) (*tally, error) { return nil, client.VoteNo("never") }
		})
		start(t, c, miser, onlyVotes)
		cfg, events := config("a", longTTL)
		err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, _ *agent.Turn[tally]) error { return transactWith(ctx, c, "miser", "") })
		if !errors.Is(err, hawser.ErrTxnAborted) {
			t.Errorf("after a no: %v", err)
		}
		send := func(_ context.Context, turn *agent.Turn[tally]) error {
			turn.State.N++
			turn.Send("nobody", nil)
			return nil
		}
		stop := start(t, c, cfg, send)
		eventually(t, "it waits", func() bool { return len(events.of(agent.Stalled)) > 0 })
		if err := stop(); !errors.Is(err, hawser.ErrNotFound) {
			t.Errorf("stopped: %v", err)
		}
		cfg.IsTransient = func(error) bool { return false }
		if err := agent.Run(t.Context(), c, cfg, send); !errors.Is(err, hawser.ErrNotFound) {
			t.Errorf("without patience: %v", err)
		}
		if state, _ := head(t, c, "a"); state.N != 0 { // the transaction has saved the initial state
			t.Errorf("a step was saved: %+v", state)
		}
	})
}
