// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: an old member runs the agents that it can read, and releases the others. A new member runs
// all of those, although they exceed its share. The agents then stay where they are.
func TestRunPool_MixedBuilds(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c := cluster.Client()
		for i, schema := range []string{"2", "2", "2", "2", "2", "2", "1", "1"} {
			if _, err := client.SaveJSON(t.Context(), c.Agent(fmt.Sprint("crew/", i)), tally{}, client.Schema(schema)); err != nil {
				t.Fatal(err)
			}
		}
		var failures, restores atomic.Int32
		join := func(schema string) (working *atomic.Int32) {
			working = new(atomic.Int32)
			cfg, _ := config("")
			cfg.Schema, cfg.Migrations = schema, []agent.Migration{{From: "1", To: "2", Migrate: func(data []byte) ([]byte, error) { return data, nil }}}
			step := func(ctx context.Context, turn *agent.Turn[tally]) error {
				restores.Add(1)
				working.Add(1)
				defer working.Add(-1)
				_, err := turn.Message(ctx)
				return err
			}
			member, pool := dial(t, cluster), agent.Pool[tally]{
				Prefix: "crew/", Logger: slog.New(slog.DiscardHandler), OnError: func(string, error) { failures.Add(1) },
				New: func(string) (agent.Config[tally], agent.Step[tally]) { return cfg, step },
			}
			var running sync.WaitGroup
			running.Go(func() { agent.RunPool(t.Context(), member, pool) })
			t.Cleanup(running.Wait)
			return working
		}
		old := join("1")
		time.Sleep(10 * time.Second)
		claims := 0
		for range c.Holdings(t.Context(), hawser.ResourceClaim, "crew") {
			claims++
		}
		if old.Load() != 2 || claims != 2 || failures.Load() != 6 {
			t.Fatalf("the old member runs %d agents with %d claims after %d failures, want 2, 2 and 6", old.Load(), claims, failures.Load())
		}
		current := join("2")
		eventually(t, "all agents run", func() bool { return old.Load() == 1 && current.Load() == 7 })
		before := restores.Load()
		time.Sleep(70 * time.Second)
		if restores.Load() != before || failures.Load() != 6 {
			t.Errorf("%d agents have moved, and there were %d failures, want 0 and 6", restores.Load()-before, failures.Load())
		}
	})
}
