// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var (
	voteCostAccounts  = flag.Int("votes.accounts", 100_000, "sleeping accounts that TestVoteCosts compares with 1,000")
	voteCostTransfers = flag.Int("votes.transfers", 150, "transfers of each caller in one round of TestVoteCosts")
	voteCostNodes     = flag.Int("votes.nodes", 3, "nodes of each cluster of TestVoteCosts")
	voteCostSettle    = flag.Duration("votes.settle", 20*time.Second, "pause after TestVoteCosts has created the sleeping accounts")
)

const voteCostCallers, voteCostRounds = 16, 3

// TestVoteCosts compares the nodes' CPU time per transfer under Run, among 1,000 sleeping accounts, and
// among many. `make votes` runs it, and prints the medians.
func TestVoteCosts(t *testing.T) {
	testutil.Trial(t)
	var running, few, many time.Duration
	t.Run("run", func(t *testing.T) { running = measureTransfers(t, 2*voteCostCallers, false) })
	t.Run("few", func(t *testing.T) { few = measureTransfers(t, 1000, true) })
	t.Run("many", func(t *testing.T) { many = measureTransfers(t, *voteCostAccounts, true) })
	t.Logf("RESULT: CPU time per transfer under Serve: %v; under Run: %v; %.2f times", few, running, few.Seconds()/running.Seconds())
	t.Logf("RESULT: among %d sleeping accounts: %v; %.2f times that among 1,000", *voteCostAccounts, many, many.Seconds()/few.Seconds())
}

func accountName(i int) string { return fmt.Sprintf("bank/%08d", i) }

// measureTransfers returns the median CPU time of all nodes per transfer.
func measureTransfers(t *testing.T, accounts int, isServed bool) time.Duration {
	t.Helper()
	f := cmdtest.StartCluster(t, *voteCostNodes)
	fillAgents(t, f, "bank/", accounts)
	startVoters(t, f.Dial(t, "worker"), accounts, isServed)
	if isServed {
		time.Sleep(*voteCostSettle)
	}
	c := f.Dial(t, "caller")
	used := func() (cpu time.Duration, entries uint64) {
		for i := range *voteCostNodes {
			cpu += procfs.CPUTime(f.Process(i).PID())
		}
		status, err := c.Cluster().Status(t.Context())
		cmdtest.NoError(t, err)
		return cpu, status.AppliedIndex
	}
	transferAmong(t, c, accounts) // warms up
	var times []time.Duration
	for round := range voteCostRounds {
		cpuBefore, entriesBefore := used()
		transferAmong(t, c, accounts)
		cpu, entries := used()
		count := voteCostCallers * *voteCostTransfers
		times = append(times, (cpu-cpuBefore)/time.Duration(count))
		t.Logf("RESULT: round %d: %v of CPU time and %.2f log entries per transfer", round+1, times[round], float64(entries-entriesBefore)/float64(count))
	}
	return medianTime(times)
}

// startVoters votes for the accounts until the test ends.
func startVoters(t *testing.T, c *client.Client, accounts int, isServed bool) {
	t.Helper()
	var cfg agent.Config[int]
	cfg.Participant.Prepare = func(_ context.Context, balance *int, req client.TxnRequest) (*int, error) {
		change, err := client.DecodeJSON[int](req.Payload)
		return new(*balance + change), err
	}
	step := func(ctx context.Context, turn *agent.Turn[int]) error {
		_, err := turn.Message(ctx)
		return err
	}
	check := func(err error) {
		if err != nil {
			t.Error(err)
		}
	}
	var voters sync.WaitGroup
	t.Cleanup(voters.Wait)
	if isServed {
		voters.Go(func() { check(agent.Serve(t.Context(), c, agent.Service[int]{Prefix: "bank", Config: cfg}, step)) })
		return
	}
	for i := range accounts {
		named := cfg
		named.Name = accountName(i)
		voters.Go(func() { check(agent.Run(t.Context(), c, named, step)) })
	}
}

// transferAmong runs one round. Each caller chooses from accounts of its own, so that no transfers conflict.
func transferAmong(t *testing.T, c *client.Client, accounts int) {
	t.Helper()
	share := accounts / (2 * voteCostCallers)
	pick := func(group int) string { return accountName(group*share + rand.N(share)) }
	var callers sync.WaitGroup
	for i := range voteCostCallers {
		callers.Go(func() {
			for range *voteCostTransfers {
				if _, err := client.TransactJSON(t.Context(), c, client.Txn{}, map[string]int{pick(2 * i): -1, pick(2*i + 1): 1}); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	callers.Wait()
}
