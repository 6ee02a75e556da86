// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: SleepFor counts from an advance of the test clock during the step, and a later advance
// wakes the agent.
func TestServe_FollowsTestClock(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		nodes := simtest.StartCluster(t, 1, hawsertest.WithTestClock())
		node, c := nodes.Node(0), nodes.Client()
		serve(t, c, agent.Service[tally]{}, func(ctx context.Context, turn *agent.Turn[tally]) error {
			if !turn.Woke() {
				if err := node.AdvanceClock(ctx, 100*time.Hour); err != nil {
					t.Error(err)
				}
				turn.SleepFor(2 * time.Hour)
			}
			return hear(ctx, turn)
		})
		post(t, c, "chat/a", "hello")
		for _, woken := range []int{0, 0, 1} {
			nodes.AwaitIdle()
			expectIdle(t, c, "chat/a", woken, "hello")
			nodes.Jump(time.Hour)
		}
	})
}

// clockAhead is a wall clock that is ahead of this process's clock.
type clockAhead time.Duration

func (c clockAhead) Now() time.Time { return time.Now().Add(time.Duration(c)) }

// Claim: under Serve and under Run, Now returns the cluster's time: that of a cluster whose clock differs from
// the worker's, and that of a test clock which jumps during the step. At a wake time, Now has reached it.
func TestTurn_Now(t *testing.T) {
	const ahead = 5 * time.Hour
	for name, option := range map[string]hawsertest.Option{
		"another clock": func(cfg *cluster.Config) { cfg.Tuning.Wall = clockAhead(ahead) },
		"test clock":    hawsertest.WithTestClock(),
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				nodes := simtest.StartCluster(t, 1, simtest.InMemory, option)
				node, c := nodes.Node(0), nodes.Client()
				want := ahead
				check := func(ctx context.Context, turn *agent.Turn[tally]) {
					if node.TestClock() != nil {
						want = time.Until(node.TestClock()()) + ahead
						if err := node.AdvanceClock(ctx, ahead); err != nil {
							t.Error(err)
						}
					}
					time.Sleep(time.Second)
					if got := time.Until(turn.Now()); (got - want).Abs() > 100*time.Millisecond {
						t.Errorf("%s: Now is %v ahead of the local clock, want %v", turn.Name(), got, want)
					}
				}
				err := agent.Run(t.Context(), c, agent.Config[tally]{Name: "alone"}, func(ctx context.Context, turn *agent.Turn[tally]) error {
					check(ctx, turn)
					return agent.Done
				})
				if err != nil {
					t.Fatal(err)
				}

				var deadline time.Time
				late := make(chan time.Duration, 1)
				serve(t, c, agent.Service[tally]{}, func(ctx context.Context, turn *agent.Turn[tally]) error {
					if turn.Woke() {
						late <- turn.Now().Sub(deadline)
						return agent.Done
					}
					check(ctx, turn)
					deadline = turn.Now().Add(time.Second)
					turn.SleepFor(time.Second)
					return hear(ctx, turn)
				})
				post(t, c, "chat/a", "hello")
				if got := <-late; got < 0 || got > 100*time.Millisecond {
					t.Errorf("the agent woke %v after its deadline, want 0 to 100 ms", got)
				}
			})
		})
	}
}
