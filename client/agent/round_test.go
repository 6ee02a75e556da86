// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// withPair runs a test in virtual time, with the saved agents a and b.
func withPair(t *testing.T, test func(t *testing.T, c *client.Client)) {
	t.Helper()
	simtest.Run(t, func(t *testing.T) {
		c := instance(t, simtest.StartCluster(t, 1, simtest.InMemory), "one")
		eventually(t, "the cluster has a transaction log", func() bool {
			_, err := c.Transact(t.Context(), client.Txn{ID: "probe", Once: true, Participants: ask("absent", "")})
			return errors.Is(err, hawser.ErrNotFound)
		})
		saveFirst(t, c, "a", "b")
		test(t, c)
	})
}

func askBoth(what string) []client.TxnTask { return append(ask("a", what), ask("b", what)...) }

// countSlowly is a step that takes a second, and does not vote meanwhile.
func countSlowly(_ context.Context, turn *agent.Turn[tally]) error {
	time.Sleep(time.Second)
	turn.State.N++
	return nil
}

// Claim: a burst commits within the default timeout, and steps continue although the queue is never empty.
func TestRun_VotesInRounds(t *testing.T) {
	withPair(t, func(t *testing.T, c *client.Client) {
		for _, name := range []string{"a", "b"} {
			cfg, _ := config(name, hears, longTTL)
			start(t, c, cfg, countSlowly)
			time.Sleep(300 * time.Millisecond)
		}
		slow := func(context.Context, hawser.TxnInfo) error {
			time.Sleep(10 * time.Millisecond)
			return nil
		}
		var callers sync.WaitGroup
		for range 30 {
			callers.Go(func() {
				for range 3 {
					if _, err := c.Transact(t.Context(), client.Txn{Participants: askBoth("paid"), Decide: slow}); err != nil {
						t.Error(err)
					}
				}
			})
		}
		callers.Wait()
		state, _ := head(t, c, "a")
		if len(state.Heard) != 90 {
			t.Errorf("%d commits, want 90", len(state.Heard))
		}
		if state.N < 3 {
			t.Errorf("%d steps, want one before each of the three rounds", state.N)
		}
	})
}

// Claim: an owner shows the vote that it waits for, and a new owner votes before its first step.
func TestRun_WaitsForAVote(t *testing.T) {
	withPair(t, func(t *testing.T, c *client.Client) {
		cfg, _ := config("a", hears, longTTL)
		start(t, c, cfg, countSlowly)
		var callers sync.WaitGroup
		defer callers.Wait()
		for i := range 3 {
			callers.Go(func() {
				if _, err := c.Transact(t.Context(), client.Txn{ID: fmt.Sprint("t", i), Participants: askBoth("paid"), Timeout: time.Minute}); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(2 * time.Second)
		}
		h := stateOf(t, c, "a", "one")
		if !slices.Contains(h.Reasons, "transaction t0 waits for the vote of b") {
			t.Errorf("got the reasons %q, want the vote of b", h.Reasons)
		}
		if !h.Report.Waiting || h.Report.WaitsFor != "a transaction" {
			t.Errorf("got the report %+v, want a wait for a transaction", h.Report)
		}
		cfg.Name = "b"
		if err := agent.Run(t.Context(), c, cfg, upTo(0)); err != nil {
			t.Error(err)
		}
	})
}

// Claim: a vote without callbacks needs no acknowledgement, and the step still gets exactly the commits.
func TestRun_QuietVotes(t *testing.T) {
	withPair(t, func(t *testing.T, c *client.Client) {
		cfg, _ := config("a", longTTL)
		cfg.Participant.Prepare = func(_ context.Context, s *tally, req client.TxnRequest) (next *tally, _ error) {
			s.Heard = append(s.Heard, string(req.Payload))
			if string(req.Payload) == "both" || (string(req.Payload) == "step" && s.N == 1) {
				next = s
			}
			return next, nil
		}
		abort := func(context.Context, hawser.TxnInfo) error { return errors.New("no need") }
		// The response to a manual decision precedes every acknowledgement.
		approve := func(context.Context, hawser.TxnInfo) error { return nil }
		err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			turn.State.N = 1
			for _, changes := range []string{"both", "neither", "step"} {
				if _, err := c.Transact(ctx, client.Txn{Participants: ask("a", changes), Decide: abort}); !errors.Is(err, hawser.ErrTxnAborted) {
					t.Errorf("%s: got %v, want an abort", changes, err)
				}
				info, err := c.Transact(ctx, client.Txn{ID: changes, Participants: ask("a", changes), Decide: approve})
				if err != nil {
					return err
				}
				if !info.Done {
					t.Errorf("%s: the transaction waits for an acknowledgement", changes)
				}
			}
			return agent.Done
		})
		if err != nil {
			t.Fatal(err)
		}
		if state, _ := head(t, c, "a"); !slices.Equal(state.Heard, []string{"both", "step"}) {
			t.Errorf("the step has saved %q, want both and step", state.Heard)
		}
		time.Sleep(hawser.DefaultTxnTimeout + 5*time.Second)
		for _, id := range []string{"both", "neither", "step"} {
			info, err := c.TxnOf(t.Context(), hawser.PreparedID{Txn: id})
			if err != nil || info.State != hawser.TxnCommitted {
				t.Errorf("%s: got %+v and %v, want the finished commit", id, info, err)
			}
		}
	})
}

// Claim: Check decides a vote by the state that the vote stores, and not by that of a waiting step.
func TestRun_ChecksBeforeAVote(t *testing.T) {
	withPair(t, func(t *testing.T, c *client.Client) {
		cfg, _ := config("a", hears, longTTL)
		cfg.Check = func(s *tally) error {
			if s.N < 0 || slices.Contains(s.Heard, "bad") {
				return errors.New("nonsense")
			}
			return nil
		}
		var rollbacks atomic.Int64
		cfg.Participant.Rollback = func(context.Context, hawser.TxnID) error {
			rollbacks.Add(1)
			return nil
		}
		err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			turn.State.N = -1
			if err := transactWith(ctx, c, "a", "good"); err != nil {
				t.Error(err)
			}
			return transactWith(ctx, c, "a", "bad")
		})
		if !strings.Contains(fmt.Sprint(err), "nonsense") {
			t.Errorf("got %v, want the check's reason", err)
		}
		if n := rollbacks.Load(); n != 1 {
			t.Errorf("%d calls of Rollback, want 1", n)
		}
	})
}

// Claim: a busy vote names Turn.Wait, and the callbacks can distinguish the attempts of one id.
func TestRun_AttemptsOfOneID(t *testing.T) {
	withPair(t, func(t *testing.T, c *client.Client) {
		calls := make(chan string, 9)
		cfg, _ := config("a", longTTL)
		cfg.Participant = agent.Participant[tally]{
			Prepare: func(ctx context.Context, s *tally, req client.TxnRequest) (*tally, error) {
				calls <- fmt.Sprint("prepare", req.Attempt, client.AttemptOf(ctx))
				return s, nil
			},
			Commit: func(ctx context.Context, _ hawser.TxnID, _ uint64) error {
				calls <- fmt.Sprint("commit", client.AttemptOf(ctx))
				return nil
			},
			Rollback: func(ctx context.Context, _ hawser.TxnID) error {
				calls <- fmt.Sprint("rollback", client.AttemptOf(ctx))
				return nil
			},
		}
		start(t, c, cfg, onlyVotes)
		busy, _ := config("b", hears, longTTL)
		start(t, c, busy, func(ctx context.Context, turn *agent.Turn[tally]) error {
			time.Sleep(4 * time.Second)
			return onlyVotes(ctx, turn)
		})
		time.Sleep(time.Second)
		txn := client.Txn{ID: "trip", Once: true, Participants: askBoth("seat"), Timeout: 2 * time.Second}
		first, err := c.Transact(t.Context(), txn)
		if !strings.Contains(fmt.Sprint(err), "Turn.Wait") {
			t.Errorf("got %v, want a busy vote that names Turn.Wait", err)
		}
		second, err := c.Transact(t.Context(), txn)
		if err != nil {
			t.Fatal(err)
		}
		if first.Attempt >= second.Attempt {
			t.Errorf("attempt %d follows attempt %d", second.Attempt, first.Attempt)
		}
		for _, want := range []string{
			fmt.Sprint("prepare", first.Attempt, first.Attempt), fmt.Sprint("rollback", first.Attempt),
			fmt.Sprint("prepare", second.Attempt, second.Attempt), fmt.Sprint("commit", second.Attempt),
		} {
			if got := <-calls; got != want {
				t.Errorf("got the call %q, want %q", got, want)
			}
		}
	})
}

// Claim: a repeated step is reported if it skips a commit with an id that no save has followed.
func TestRun_RepeatSkipsACommit(t *testing.T) {
	withPair(t, func(t *testing.T, c *client.Client) {
		for _, each := range []struct {
			id, script string
			warns      bool
		}{
			{"skipped", "pay fail done", true},
			{"later", "pay fail fail save done", true},
			{"reached-once", "pay fail pay fail done", true},
			{"fatal", "pay fail quit", true},
			{"reached", "pay fail save pay done", false},
			{"saved", "pay save fail done", false},
			{"next-step", "pay next fail done", false},
			{"", "pay fail done", false},
		} {
			var log logLines
			cfg, _ := config("a", hears, longTTL)
			cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
			script := strings.Fields(each.script)
			ends := map[string]error{"fail": errModelDown, "done": agent.Done, "quit": errors.ErrUnsupported}
			err := agent.Run(t.Context(), c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) (err error) {
				for err == nil {
					action := script[0]
					script = script[1:]
					switch action {
					case "pay":
						_, err = c.Transact(ctx, client.Txn{ID: each.id, Once: each.id != "", Participants: ask("a", "paid")})
					case "save":
						_, err = turn.Save(ctx)
					default:
						return ends[action]
					}
				}
				return err
			})
			if len(script) > 0 {
				t.Fatalf("%s: %v", each.script, err)
			}
			if got := log.has("did not reach", "txn="+each.id); got != each.warns {
				t.Errorf("%s: got a warning: %t, want %t", each.script, got, each.warns)
			}
		}
	})
}

// Claim: the error of a lost claim states its cause once, and keeps the whole text of the step's error.
func TestRun_ReportsALossOnce(t *testing.T) {
	awaitLoss := func(ctx context.Context) error {
		<-ctx.Done()
		return context.Cause(ctx)
	}
	for name, step := range map[string]agent.Step[tally]{
		"the claim's error": func(ctx context.Context, turn *agent.Turn[tally]) error {
			<-ctx.Done()
			return turn.Claim().Err()
		},
		"repeated lines": func(ctx context.Context, _ *agent.Turn[tally]) error {
			<-ctx.Done()
			return errors.New("tool 12\ntool 1\ntool 1")
		},
		"a wait":    func(ctx context.Context, turn *agent.Turn[tally]) error { return turn.Wait(ctx, awaitLoss) },
		"a message": onlyVotes,
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) { checkLossText(t, step) })
		})
	}
}

func checkLossText(t *testing.T, step agent.Step[tally]) {
	t.Helper()
	c, cut := dialUntilCut(t, simtest.StartCluster(t, 1, simtest.InMemory))
	cfg, events := config("a", hears)
	var stepErr, loss error
	start(t, c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
		cut()
		stepErr = step(ctx, turn)
		loss = turn.Claim().Err()
		return stepErr
	})
	eventually(t, "the claim is lost", func() bool { return len(events.of(agent.Lost)) > 0 })
	err := events.of(agent.Lost)[0].Err
	if !errors.Is(err, hawser.ErrOwnershipLost) {
		t.Fatalf("got %q, want a lost ownership", err)
	}
	for _, want := range []error{loss, stepErr} {
		if strings.Count(err.Error(), want.Error()) != 1 {
			t.Errorf("got %q, want %q once", err, want)
		}
	}
}
