// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

// transactWithin runs a transaction with a timeout, and the payload "paid".
func transactWithin(ctx context.Context, c *client.Client, timeout time.Duration, names ...string) error {
	txn := client.Txn{Timeout: timeout}
	for _, name := range names {
		txn.Participants = append(txn.Participants, ask(name, "paid")...)
	}
	_, err := c.Transact(ctx, txn)
	return err
}

// beginSlowStep serves the prefix, and starts a step of chat/a that does not vote for the given time.
func beginSlowStep(t *testing.T, c *client.Client, s agent.Service[tally], d time.Duration) {
	t.Helper()
	started := make(chan struct{})
	serve(t, c, s, func(ctx context.Context, turn *agent.Turn[tally]) error {
		_, err := turn.Message(ctx)
		if err == nil {
			close(started)
			time.Sleep(d)
		}
		return err
	})
	post(t, c, "chat/a", "work")
	<-started
}

// Claim: twelve transactions that wait behind a step of nine seconds all commit.
func TestServe_QueueBehindASlowStepCommits(t *testing.T) {
	withSleepers(t, func(t *testing.T, c *client.Client, s agent.Service[tally]) {
		beginSlowStep(t, c, s, 9*time.Second)
		var callers sync.WaitGroup
		for range 12 {
			callers.Go(func() {
				if err := transactAll(t.Context(), c, "paid", "chat/a", "chat/b"); err != nil {
					t.Error(err)
				}
			})
		}
		callers.Wait()
	})
}

// Claim: a transaction commits in the last tenth of its long timeout, although its neighbours time out.
func TestServe_LongerTimeoutCommits(t *testing.T) {
	withSleepers(t, func(t *testing.T, c *client.Client, s agent.Service[tally]) {
		beginSlowStep(t, c, s, 28*time.Second)
		var callers sync.WaitGroup
		defer callers.Wait()
		neighbour := func(timeout time.Duration) {
			callers.Go(func() { _ = transactWithin(t.Context(), c, timeout, "chat/a") })
			time.Sleep(10 * time.Millisecond)
		}
		neighbour(5 * time.Second)
		callers.Go(func() {
			if err := transactWithin(t.Context(), c, 30*time.Second, "chat/a"); err != nil {
				t.Error(err)
			}
		})
		for range 15 {
			time.Sleep(2 * time.Second)
			neighbour(5 * time.Second)
		}
	})
}

// Claim: a transaction of ten minutes that commits at most once survives a brief quarantine.
func TestServe_OnceSurvivesAQuarantine(t *testing.T) {
	withSleepers(t, func(t *testing.T, c *client.Client, s agent.Service[tally]) {
		serve(t, c, s, hear)
		if err := agent.Quarantine(t.Context(), c, "chat/a", "ada", "loops"); err != nil {
			t.Fatal(err)
		}
		decided := make(chan error, 1)
		go func() {
			tasks := append(ask("chat/a", "paid"), ask("chat/b", "paid")...)
			_, err := c.Transact(t.Context(), client.Txn{ID: "order", Once: true, Timeout: hawser.MaxTxnTimeout - time.Second, Participants: tasks})
			decided <- err
		}()
		time.Sleep(15 * time.Second)
		if err := agent.Unquarantine(t.Context(), c, "chat/a", "ada", "fixed"); err != nil {
			t.Fatal(err)
		}
		if err := <-decided; err != nil {
			t.Error(err)
		}
	})
}

// Claim: a transaction with a quarantined or deleted participant ends early, with a transient error that names
// the cause. Method: no worker runs, so only the node can end the transaction.
func TestServe_StalledTransactionIsTransient(t *testing.T) {
	for cause, stall := range map[string]func(context.Context, *client.Client) error{
		"the agent is quarantined": func(ctx context.Context, c *client.Client) error {
			return agent.Quarantine(ctx, c, "chat/a", "ada", "loops")
		},
		"the agent was deleted": func(ctx context.Context, c *client.Client) error { return c.Agent("chat/a").Delete(ctx) },
	} {
		withSleepers(t, func(t *testing.T, c *client.Client, s agent.Service[tally]) {
			stop := serve(t, c, s, hear)
			time.Sleep(time.Second)
			stop()
			decided := make(chan error, 1)
			go func() { decided <- transactWithin(t.Context(), c, 15*time.Second, "chat/b", "chat/a") }()
			time.Sleep(time.Second)
			if err := stall(t.Context(), c); err != nil {
				t.Fatal(err)
			}
			err := <-decided
			aborted, ok := errors.AsType[*hawser.TxnAbortedError](err)
			if !ok || !agent.IsTransient(err) || !strings.HasSuffix(err.Error(), cause) {
				t.Fatalf("got %v, want a transient abort with %q", err, cause)
			}
			if left := aborted.Txn.DeadlineAt.Sub(aborted.Txn.DecidedAt); left < 9*time.Second {
				t.Errorf("%s: the abort came only %v before the deadline", cause, left)
			}
		})
	}
}

const rushVoteTime, rushDuration = 100 * time.Millisecond, 15 * time.Second

// rush overloads the agent chat/a for rushDuration, and returns the commits of that time.
func rush(t *testing.T, c *client.Client) int64 {
	t.Helper()
	const timeout, callers = 3 * time.Second, 80
	end := time.Now().Add(rushDuration)
	var commits atomic.Int64
	var calls sync.WaitGroup
	for range callers {
		time.Sleep(timeout / callers)
		calls.Go(func() {
			for time.Now().Before(end) {
				err := transactWithin(t.Context(), c, timeout, "chat/a")
				if err == nil && time.Now().Before(end) {
					commits.Add(1)
				}
				if err != nil && !agent.IsTransient(err) {
					t.Errorf("got %v, want a transient error", err)
				}
			}
		})
	}
	calls.Wait()
	return commits.Load()
}

// Claim: an agent keeps its rate of commits although its queue is longer than the timeout. It also wastes few votes
// after pauses, which make each waiting transaction reach the agent just before its deadline.
func TestServe_RushKeepsTheRate(t *testing.T) {
	for _, pause := range []time.Duration{0, time.Second} {
		t.Run(fmt.Sprint("pause=", pause), func(t *testing.T) {
			withSleepers(t, func(t *testing.T, c *client.Client, s agent.Service[tally]) {
				const votesPerPause, pauses = 35, 3
				var votes atomic.Int64
				s.Config.Participant.Prepare = func(_ context.Context, state *tally, _ client.TxnRequest) (*tally, error) {
					if n := votes.Add(1); n%votesPerPause == 0 && n <= votesPerPause*pauses {
						time.Sleep(pause)
					}
					time.Sleep(rushVoteTime)
					state.N++
					return state, nil
				}
				serve(t, c, s, hear)
				want := int64((rushDuration-pauses*pause)/rushVoteTime) * 8 / 10
				if got := rush(t, c); got < want {
					t.Errorf("got %d commits, want at least %d", got, want)
				}
				if state, _ := head(t, c, "chat/a"); int64(state.N) < votes.Load()*9/10 {
					t.Errorf("%d of %d votes have committed, want 90 %%", state.N, votes.Load())
				}
			})
		})
	}
}

// Claim: a timeout blames Prepare neither for a failing Commit nor for a missing worker.
func TestServe_TimeoutDoesNotBlamePrepare(t *testing.T) {
	withSleepers(t, func(t *testing.T, c *client.Client, s agent.Service[tally]) {
		s.Config.Participant.Commit = func(context.Context, hawser.TxnID, uint64) error { return errors.New("the ledger is down") }
		stop := serve(t, c, s, hear)
		commitAll(t, c, "chat/a")
		expectAbort(t, c, `"chat/a" could not vote: the agent has not finished an earlier transaction: `, "chat/a")
		stop()
		expectAbort(t, c, `"chat/b" could not vote: no worker voted in time`, "chat/b")
	})
}
