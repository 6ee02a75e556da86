// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var (
	clustersShare  = flag.Float64("clusters.share", 0.1, "share of one CPU that each node of TestIndependentClusters may use")
	clustersTime   = flag.Duration("clusters.duration", 8*time.Second, "duration of each measurement")
	clustersRounds = flag.Int("clusters.rounds", 3, "measurements for each number of clusters")
)

// Claim: independent clusters share no bottleneck, so their total save rate grows with their
// number. Method: every node gets the same small CPU quota, so that twelve nodes fit on one machine.
// The results are valid only if the quota limits the leaders, so the test also prints how often the
// least limited leader used its whole quota. `make clusters` runs it.
func TestIndependentClusters(t *testing.T) {
	testutil.Trial(t)
	t.Setenv("GOMAXPROCS", "1")
	var alone float64
	for _, count := range []int{1, 2, 4} {
		t.Run(fmt.Sprint(count), func(t *testing.T) {
			var clusters []limitedCluster
			for range count {
				clusters = append(clusters, startLimitedCluster(t))
			}
			var rates []float64
			limited := 1.0
			for range *clustersRounds {
				rate, throttled := saveInAll(t, clusters)
				rates, limited = append(rates, rate), min(limited, throttled)
			}
			slices.Sort(rates)
			median := (rates[(len(rates)-1)/2] + rates[len(rates)/2]) / 2
			if count == 1 {
				alone = median
			}
			t.Logf("%.0f saves per second (all rounds: %.0f), %.2f times one cluster; each leader used its whole quota in at least %.0f %% of the periods",
				median, rates, median/alone, 100*limited)
		})
	}
}

// limitedCluster is a cluster of three nodes that each have a CPU quota.
type limitedCluster struct {
	*cmdtest.Cluster
	groups []cgroup
}

func startLimitedCluster(t *testing.T) limitedCluster {
	t.Helper()
	groups := []cgroup{cpuCgroup(t, *clustersShare), cpuCgroup(t, *clustersShare), cpuCgroup(t, *clustersShare)}
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, 3)
	cmdtest.NoError(t, err)
	return limitedCluster{cmdtest.StartClusterWith(t, dir, plan, func(node int) []string { return groups[node].wrapper() }), groups}
}

// saveInAll runs "hawser bench save" against all clusters at once. It returns the total rate, and
// the smallest share of CPU periods in which a leader was throttled.
func saveInAll(t *testing.T, clusters []limitedCluster) (rate, throttled float64) {
	t.Helper()
	results, shares := make([]cmdtest.Result, len(clusters)), make([]float64, len(clusters))
	var leaders []cgroup
	for _, c := range clusters {
		leaders = append(leaders, c.groups[c.Leader(t)])
	}
	var group sync.WaitGroup
	for i, c := range clusters {
		group.Go(func() {
			allBefore, throttledBefore := leaders[i].periods(t)
			results[i] = c.Hawser(t, "", "bench", "save", "--clients", "64", "--size", "1024", "--duration", clustersTime.String(), "-o", "json")
			allAfter, throttledAfter := leaders[i].periods(t)
			shares[i] = float64(throttledAfter-throttledBefore) / float64(allAfter-allBefore)
		})
	}
	group.Wait()
	for _, got := range results {
		if got.Code != 0 {
			t.Fatalf("the benchmark exited with %d: %s", got.Code, got.Stderr)
		}
		report := cmdtest.Decode[struct {
			Rate   float64 `json:"ops_s"`
			Errors int     `json:"errors"`
		}](t, got.Stdout)
		if report.Errors > 0 {
			t.Errorf("%d saves failed", report.Errors)
		}
		rate += report.Rate
	}
	return rate, slices.Min(shares)
}
