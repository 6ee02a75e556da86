// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var growthMemory = flag.Int64("growth.memory", 256, "memory limit of each node in TestLargeStore, in MiB")

// activeAgents is the number of agents that save in TestLargeStore.
const activeAgents = 960

// Claim: a node stays usable with a store that is much larger than its memory. Method: three nodes
// run in cgroups that limit their memory and page cache, first with a small store and then with a
// large one. The same number of agents saves deltas in both. `make large-store` prints the results.
func TestLargeStore(t *testing.T) {
	testutil.Trial(t)
	var rates []float64
	for _, agents := range []int{1000, *growthAgents} {
		t.Run(fmt.Sprint(agents), func(t *testing.T) {
			groups := []cgroup{memoryCgroup(t, *growthMemory<<20), memoryCgroup(t, *growthMemory<<20), memoryCgroup(t, *growthMemory<<20)}
			g := startGrowing(t, agents, func(node int) []string { return groups[node].wrapper() })
			_, disk := g.size(t)
			t.Logf("each node has %d MiB on disk: %.1f times its memory limit", disk/3, float64(disk/3)/float64(*growthMemory))
			g.chooseActive(t)
			g.measure(t, *growthTime/2, g.step)
			rates = append(rates, g.report(t, "saves of active agents", g.step))
			g.report(t, "restores of random agents", g.restore)
			g.timeUntilReady(t, "restart of all nodes after a kill", func() error { return errors.Join(g.KillAll(), g.StartAll()) })
			follower := (g.Leader(t) + 1) % 3
			g.timeUntilReady(t, "catch-up of a node with an empty disk", func() error {
				return errors.Join(g.Process(follower).Kill(), os.RemoveAll(g.Nodes()[follower].Dir), g.Start(follower))
			})
			g.verify(t)
			memory, _ := g.size(t)
			t.Logf("the largest node uses %d MiB without the page cache", memory)
		})
	}
	if len(rates) == 2 {
		t.Logf("active agents keep %.2f of their save rate", rates[1]/rates[0])
	}
}

// chooseActive gives each client an equal share of activeAgents random agents, and restores them so
// that their saves are deltas.
func (g *growing) chooseActive(t *testing.T) {
	t.Helper()
	g.steppers, g.turns = make([][]stepper, *growthClients), make([]int, *growthClients)
	for i, n := range rand.Perm(len(g.heads))[:activeAgents] {
		s := stepper{n: n, agent: g.agent(n)}
		checkpoint, err := s.agent.Restore(t.Context())
		cmdtest.NoError(t, err)
		s.state = checkpoint.State
		g.steppers[i%len(g.steppers)] = append(g.steppers[i%len(g.steppers)], s)
	}
}

// report measures a call, prints its rate and latency, and returns the rate.
func (g *growing) report(t *testing.T, name string, call growthCall) float64 {
	t.Helper()
	calls := g.measure(t, *growthTime, call)
	rate := float64(calls.Count()) / growthTime.Seconds()
	t.Logf("%s: %.0f per second, p50 %v, p99 %v", name, rate, calls.Quantile(0.5), calls.Quantile(0.99))
	return rate
}

// timeUntilReady causes a fault, and prints the time until all nodes are ready again.
func (g *growing) timeUntilReady(t *testing.T, name string, fault func() error) {
	t.Helper()
	cmdtest.NoError(t, fault())
	begin := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
	defer cancel()
	cmdtest.NoError(t, g.ReadyAll(ctx))
	t.Logf("%s: %v", name, time.Since(begin).Round(100*time.Millisecond))
}

// unshareTables replaces the hard links in each node's store by copies that are not in the page
// cache. With hard links, a node would read pages that count towards another node's memory limit.
func (g *growing) unshareTables(t *testing.T) {
	t.Helper()
	for _, node := range g.Nodes() {
		tables, err := filepath.Glob(filepath.Join(node.Dir, "state", "*", "*.sst"))
		cmdtest.NoError(t, err)
		for _, name := range tables {
			from, err := os.Open(name)
			cmdtest.NoError(t, errors.Join(err, os.Remove(name)))
			to, err := os.Create(name)
			cmdtest.NoError(t, err)
			_, err = io.Copy(to, from)
			cmdtest.NoError(t, errors.Join(err, to.Sync(), unix.Fadvise(int(to.Fd()), 0, 0, unix.FADV_DONTNEED), to.Close(), from.Close())) //nolint:gosec // a file descriptor fits in an int
		}
	}
}
