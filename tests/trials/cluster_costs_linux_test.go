// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	mathrand "math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/loadgen"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var (
	clusterCostTime   = flag.Duration("costs.duration", 500*time.Millisecond, "length of each measurement of TestClusterCosts")
	clusterCostRounds = flag.Int("costs.rounds", 1, "number of rounds of TestClusterCosts")
)

// TestClusterCosts compares three idle nodes with one, and voted transactions with saves.
// `make cluster-costs` runs it, and prints the measurements.
func TestClusterCosts(t *testing.T) {
	testutil.Trial(t)
	one, three := cmdtest.StartCluster(t, 1), cmdtest.StartCluster(t, 3)
	t.Run("idle", func(t *testing.T) {
		used := func(f *cmdtest.Cluster) (sum time.Duration) {
			for i := range f.Nodes() {
				sum += procfs.CPUTime(f.Process(i).PID())
			}
			return sum
		}
		time.Sleep(*clusterCostTime) // the nodes finish their start
		period := 2 * time.Duration(*clusterCostRounds) * *clusterCostTime
		oneBefore, threeBefore := used(one), used(three)
		time.Sleep(period)
		single, all := used(one)-oneBefore, used(three)-threeBefore
		t.Logf("RESULT: CPU time in %v of three idle nodes: %v; of one: %v; %.2f times", period, all, single, all.Seconds()/single.Seconds())
	})
	t.Run("transactions", func(t *testing.T) {
		rate := func(args ...string) float64 {
			args = append(args, "--clients", "16", "--duration", clusterCostTime.String(), "-o", "json")
			return cmdtest.Decode[struct {
				PerSecond float64 `json:"ops_s"`
			}](t, three.Want(t, 0, "", args...).Stdout).PerSecond
		}
		var saves, txns, bounds []float64
		for range *clusterCostRounds {
			saves = append(saves, rate("bench", "save"))
			txns = append(txns, rate("bench", "txn", "--agents", "64"))
			bounds = append(bounds, plainTxnRate(t, three))
		}
		median := func(rates []float64) float64 {
			sorted := slices.Sorted(slices.Values(rates))
			return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
		}
		t.Logf("RESULT: 16 clients, transactions of 2 of 64 agents per second: %.0f; saves: %.0f; %.2f times", median(txns), median(saves), median(txns)/median(saves))
		t.Logf("RESULT: the same commands as plain saves, per second: %.0f; %.2f times", median(bounds), median(bounds)/median(saves))
	})
}

// plainTxnRate returns an upper bound for the rate of voted transactions. It replaces the three
// plainTxnRate of a transaction by plain saves: an empty one, and then one for each of two random agents.
// Mutexes in this process replace the agents' queues, and no node notifies a participant.
func plainTxnRate(t *testing.T, f *cmdtest.Cluster) float64 {
	t.Helper()
	const clients, participants = 16, 64
	c := f.Dial(t, "plain")
	var turns [participants]sync.Mutex
	var agents [participants + clients]*client.Agent
	for i := range agents {
		agents[i] = c.Agent("plain/" + rand.Text())
	}
	save := func(ctx context.Context, agent, size int) error {
		state := make([]byte, size)
		_, _ = rand.Read(state) // documented never to fail
		_, err := agents[agent].Save(ctx, state)
		return err
	}
	var tally loadgen.Tally
	took := tally.Run(t.Context(), clients, func(ctx context.Context, i, _ int) error {
		err, pair := save(ctx, participants+i, 0), mathrand.Perm(participants)[:2]
		slices.Sort(pair)
		for _, agent := range pair {
			turns[agent].Lock()
			defer turns[agent].Unlock()
		}
		return errors.Join(err, loadgen.Each(ctx, len(pair), len(pair), func(k int) error { return save(ctx, pair[k], 1<<10) }))
	}, *clusterCostTime/8, func() { time.Sleep(*clusterCostTime) })
	if err := tally.Err(); err != nil {
		t.Fatal(err)
	}
	return loadgen.PerSecond(tally.Count(), took)
}
