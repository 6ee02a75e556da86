// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// sendAndFinish returns a step that sends a message and finishes the agent.
func sendAndFinish(ran *atomic.Int64) agent.Step[tally] {
	return func(_ context.Context, turn *agent.Turn[tally]) error {
		ran.Add(1)
		turn.Send("inbox", []byte("done"))
		return agent.Done
	}
}

func inboxOf(t *testing.T, c *client.Client) []hawser.Message {
	t.Helper()
	cp, err := c.Agent("inbox").Restore(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return cp.Messages
}

// Claim: an agent's last step runs once, however many processes wait for the agent. A process that
// starts later runs steps again, unless Once is set.
func TestRun_LastStepOnce(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c := cluster.Client()
		if _, err := c.Agent("inbox").Save(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		var ran atomic.Int64
		finish := make(chan struct{})
		var processes sync.WaitGroup
		all := make([]*seen, 3)
		for i := range all {
			cfg, events := config("a")
			all[i] = events
			own := dial(t, cluster)
			processes.Go(func() {
				if err := agent.Run(t.Context(), own, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
					<-finish
					return sendAndFinish(&ran)(ctx, turn)
				}); err != nil {
					t.Error(err)
				}
			})
		}
		eventually(t, "two wait for the third", func() bool {
			owner, err := c.Agent("a").Owner(t.Context())
			return err == nil && len(owner.Holders) == 1 && owner.Waiting == 2
		})
		close(finish)
		processes.Wait()
		if n := len(inboxOf(t, c)); n != 1 || ran.Load() != 1 {
			t.Errorf("%d messages by %d steps, want one", n, ran.Load())
		}
		finished := 0
		for _, events := range all {
			finished += len(events.of(agent.Finished))
		}
		if finished != 2 {
			t.Errorf("%d processes were told that it is finished, want 2", finished)
		}

		cfg, _ := config("a", func(c *agent.Config[tally]) { c.Once = true })
		if err := agent.Run(t.Context(), c, cfg, sendAndFinish(&ran)); err != nil || ran.Load() != 1 {
			t.Errorf("a later start with Once did %d steps, want none: %v", ran.Load()-1, err)
		}
		cfg.Once = false
		if err := agent.Run(t.Context(), c, cfg, sendAndFinish(&ran)); err != nil || ran.Load() != 2 {
			t.Errorf("a later start did %d steps, want one: %v", ran.Load()-1, err)
		}
		if _, err := c.Agent("a").Rollback(t.Context(), aged.Version(1), client.Overwrite(), client.Force()); err != nil {
			t.Fatal(err)
		}
		cfg.Once = true
		if err := agent.Run(t.Context(), c, cfg, sendAndFinish(&ran)); err != nil || ran.Load() != 3 {
			t.Errorf("after a rollback it did %d steps, want one: %v", ran.Load()-2, err)
		}
	})
}

// Claim: a waiting process learns from the last version that the agent is finished, even if the
// owner dies right after that save.
func TestRun_OwnerDiesAfterItsLastSave(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		claim, err := dial(t, cluster).Agent("a").Claim(t.Context(), client.TTL(hawser.MinTTL))
		if err != nil {
			t.Fatal(err)
		}
		var ran atomic.Int64
		cfg, events := config("a")
		ended := make(chan error, 1)
		waits := dial(t, cluster)
		go func() { ended <- agent.Run(t.Context(), waits, cfg, sendAndFinish(&ran)) }()
		eventually(t, "the other one waits", func() bool {
			owner, err := cluster.Client().Agent("a").Owner(t.Context())
			return err == nil && owner.Waiting == 1
		})
		// Save a final version as the last step would, but keep the claim, as if the owner had
		// died.
		if _, err := claim.Save(t.Context(), []byte("{}"), client.Finish()); err != nil {
			t.Fatal(err)
		}
		if _, err := cluster.Client().Agent("a").ReleaseDead(t.Context(), claimant(t, cluster, "a")); err != nil {
			t.Fatal(err)
		}
		if err := <-ended; err != nil || ran.Load() != 0 || len(events.of(agent.Finished)) != 1 {
			t.Errorf("it did %d steps and ended with %v", ran.Load(), err)
		}
	})
}

func claimant(t *testing.T, cluster *hawsertest.Cluster, name string) string {
	t.Helper()
	owner, err := cluster.Client().Agent(name).Owner(t.Context())
	if err != nil || len(owner.Holders) != 1 {
		t.Fatalf("owner %+v, %v", owner, err)
	}
	return owner.Holders[0].Instance
}

// Claim: no member of a pool reruns a finished agent while the pool has members. This includes a
// new member that joins after all of the original members have left.
func TestRunPool_DoneStaysDone(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		if _, err := cluster.Client().Agent("crew/a").Save(t.Context(), []byte("{}")); err != nil {
			t.Fatal(err)
		}
		var ran atomic.Int64
		member := func(name string) (leave func(), events *seen) {
			c := instance(t, cluster, name)
			events = &seen{}
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			running.Go(func() {
				quiet := slog.New(slog.DiscardHandler)
				if err := agent.RunPool(ctx, c, agent.Pool[tally]{Prefix: "crew", TTL: hawser.MinTTL, Logger: quiet, New: func(string) (agent.Config[tally], agent.Step[tally]) {
					return agent.Config[tally]{Logger: quiet, OnEvent: events.note}, func(context.Context, *agent.Turn[tally]) error {
						ran.Add(1)
						return agent.Done
					}
				}}); err != nil {
					t.Error(err)
				}
			})
			leave = sync.OnceFunc(func() { cancel(); running.Wait() })
			t.Cleanup(leave)
			return leave, events
		}
		members := func(n int) func() bool {
			return func() bool {
				found := 0
				for h, err := range cluster.Client().Holdings(t.Context(), hawser.ResourceLock, "pool/crew") {
					if err == nil && len(h.Holders) > 0 {
						found++
					}
				}
				return found == n
			}
		}
		leave, events := member("first")
		eventually(t, "it is done", func() bool { return len(events.of(agent.Ended)) == 1 })
		for _, next := range []string{"second", "third"} {
			leaveNext, events := member(next)
			eventually(t, next+" is a member", members(2))
			leave()
			eventually(t, next+" has the agent", func() bool { return len(events.of(agent.Finished)) == 1 })
			leave = leaveNext
		}
		leave()
		if ran.Load() != 1 {
			t.Fatalf("the last step was done %d times", ran.Load())
		}
		_, events = member("later")
		eventually(t, "a pool that begins later does a step", func() bool { return len(events.of(agent.Ended)) == 1 })
		if ran.Load() != 2 {
			t.Errorf("it did %d steps", ran.Load()-1)
		}
	})
}

// Claim: a wrapped Done finishes an agent successfully, unless it is joined with another error.
func TestRun_DoneBesideAnError(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		broken := errors.New("the file was not closed")
		for i, test := range []struct{ step, want error }{
			{errors.Join(nil, agent.Done), nil},
			{fmt.Errorf("all read: %w", agent.Done), nil},
			{errors.Join(broken, agent.Done), broken},
			{fmt.Errorf("%w, %w", agent.Done, broken), broken},
		} {
			cfg, _ := config(fmt.Sprint("a", i))
			err := agent.Run(t.Context(), c, cfg, func(context.Context, *agent.Turn[tally]) error { return test.step })
			if !errors.Is(err, test.want) {
				t.Errorf("the step returned %q, and Run %v", test.step, err)
			}
		}
	})
}
