// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/testutil"
)

var (
	clusterCostTime   = flag.Duration("costs.duration", 500*time.Millisecond, "length of each measurement of TestClusterCosts")
	clusterCostRounds = flag.Int("costs.rounds", 1, "number of rounds of TestClusterCosts")
)

// TestClusterCosts compares three idle nodes with one, and voted transactions with saves.
// `make cluster-costs` runs it, and prints the measurements.
func TestClusterCosts(t *testing.T) {
	testutil.Trial(t)
	one, three := startCluster(t, 1), startCluster(t, 3)
	t.Run("idle", func(t *testing.T) {
		used := func(f *testCluster) (sum time.Duration) {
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
			return decode[struct {
				PerSecond float64 `json:"ops_s"`
			}](t, three.want(t, cmdutil.ExitOK, "", args...).stdout).PerSecond
		}
		var saves, txns []float64
		for range *clusterCostRounds {
			saves = append(saves, rate("bench", "save"))
			txns = append(txns, rate("bench", "txn", "--agents", "64"))
		}
		median := func(rates []float64) float64 { return slices.Sorted(slices.Values(rates))[len(rates)/2] }
		t.Logf("RESULT: 16 clients, transactions of 2 of 64 agents per second: %.0f; saves: %.0f; %.2f times", median(txns), median(saves), median(txns)/median(saves))
	})
}
