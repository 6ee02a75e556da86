// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/load"
	"github.com/hawserdb/hawser/internal/long"
)

var (
	growthAgents   = flag.Int("growth.agents", 1000, "agents in the end of TestGrowth")
	growthVersions = flag.Int("growth.versions", 2, "versions of each agent")
	growthSize     = flag.Int("growth.size", 600, "bytes of each state")
	growthClients  = flag.Int("growth.clients", 16, "clients that save and restore")
	growthRestored = flag.Bool("growth.restored", false, "begin with all agents, restored from an archive")
	growthTime     = flag.Duration("growth.duration", 200*time.Millisecond, "how long saves, and restores, are measured after each step")
)

// growing is a cluster whose agents become more.
type growing struct {
	*fleet
	conns []*client.Client
	// agents is how many there are.
	agents int
}

// Claim: saves, restores and starts take no longer with many agents than with few, and nodes
// need no more memory. Method: the agents become ten times as many in each step; after it,
// clients save and restore some by chance; in the end all nodes are killed, and start again.
// `make growth` goes up to a million agents, and prints what it measures.
func TestGrowth(t *testing.T) {
	long.Trial(t)
	g := &growing{fleet: startFleet(t, 3)}
	for range 4 {
		g.conns = append(g.conns, g.dial(t, "growth"))
	}
	t.Logf("%10s %12s %10s %10s %10s %10s %10s %10s %12s", "agents", "versions", "saves/s", "p50", "p99", "restores/s", "p99", "MiB", "MiB on disk")
	first := min(1000, *growthAgents)
	if *growthRestored {
		first = *growthAgents
		g.restore(t, first)
	}
	for n := first; ; n = min(10*n, *growthAgents) {
		g.grow(t, n)
		states := make([]byte, *growthClients**growthSize)
		saves := g.measure(t, func(ctx context.Context, i, _ int) error {
			state := states[i**growthSize:][:*growthSize]
			_, _ = rand.Read(state) // documented never to fail
			_, err := g.any().Save(ctx, state, client.Overwrite())
			return err
		})
		restores := g.measure(t, func(ctx context.Context, _, _ int) error {
			checkpoint, err := g.any().Restore(ctx)
			if err == nil && len(checkpoint.State) != *growthSize {
				err = fmt.Errorf("%d bytes, saved were %d", len(checkpoint.State), *growthSize)
			}
			return err
		})
		memory, disk := g.size(t)
		t.Logf("%10d %12d %10.0f %10v %10v %10.0f %10v %10d %12d", n, n**growthVersions, perSecond(saves), saves.Quantile(0.5), saves.Quantile(0.99),
			perSecond(restores), restores.Quantile(0.99), memory, disk)
		if n == *growthAgents {
			break
		}
	}
	if err := g.KillAll(); err != nil {
		t.Fatal(err)
	}
	begin := time.Now()
	if err := g.StartAll(); err != nil {
		t.Fatal(err)
	}
	g.waitReady(t)
	t.Logf("killed, and all ready again after %v", time.Since(begin).Round(time.Millisecond))
	g.verify(t)
}

func perSecond(h *load.Tally) float64 { return float64(h.Count()) / growthTime.Seconds() }

func growthName(agent int) string { return fmt.Sprintf("growth/%d", agent) }

// any returns an agent by chance.
func (g *growing) any() *client.Agent {
	return g.conns[mathrand.IntN(len(g.conns))].Agent(growthName(mathrand.IntN(g.agents)))
}

// grow adds agents until there are n, with all their versions. Those of one agent are not
// saved one after the other, so that the store has to gather them.
func (g *growing) grow(t *testing.T, n int) {
	t.Helper()
	const together = 64
	for range *growthVersions {
		var next atomic.Int64
		next.Store(int64(g.agents))
		var group sync.WaitGroup
		for i := range *growthClients {
			group.Go(func() {
				state := make([]byte, together**growthSize)
				for {
					end := int(next.Add(together))
					begin := end - together
					if begin >= n || t.Failed() {
						return
					}
					_, _ = rand.Read(state) // documented never to fail
					var saves []client.Saving
					for agent := begin; agent < min(end, n); agent++ {
						one := state[(agent-begin)**growthSize:][:*growthSize]
						saves = append(saves, client.SaveOf(g.conns[i%len(g.conns)].Agent(growthName(agent)), one, client.Overwrite()))
					}
					if _, err := g.conns[i%len(g.conns)].SaveAll(t.Context(), saves...); err != nil {
						t.Error(err)
					}
				}
			})
		}
		group.Wait()
	}
	if t.Failed() {
		t.FailNow()
	}
	g.agents = n
}

// measure has all clients do a call again and again.
func (g *growing) measure(t *testing.T, call load.Call) *load.Tally {
	t.Helper()
	var calls load.Tally
	calls.Run(t.Context(), *growthClients, call, min(*growthTime, benchWarmUp), func() { time.Sleep(*growthTime) })
	if calls.Failed() > 0 {
		t.Errorf("%d calls failed: %v", calls.Failed(), calls.Err())
	}
	return &calls
}

// size returns the memory of the largest node and the disk space of all, in MiB.
func (g *growing) size(t *testing.T) (memory, disk int64) {
	t.Helper()
	for i, node := range g.Nodes() {
		memory = max(memory, resident(t, g.Process(i).PID()))
		err := filepath.WalkDir(node.Dir, func(_ string, entry fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) {
				return nil // removed meanwhile
			}
			if err != nil || entry.IsDir() {
				return err
			}
			if info, err := entry.Info(); err == nil {
				disk += info.Size()
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return memory >> 20, disk >> 20
}

// resident returns the memory of a process that is its own: pages of files that it has
// mapped, which the system can take back, do not count.
func resident(t *testing.T, pid int) (bytes int64) {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, value, found := strings.Cut(string(status), "RssAnon:")
	if _, err := fmt.Sscan(value, &bytes); !found || err != nil {
		t.Fatalf("no RssAnon in %s", status)
	}
	return bytes << 10
}

// verify checks that every agent is there, with its versions.
func (g *growing) verify(t *testing.T) {
	t.Helper()
	agents := 0
	for agent, err := range g.conns[0].Agents(t.Context(), "growth") {
		if err != nil {
			t.Fatal(err)
		}
		if agent.Versions < uint64(*growthVersions) { //nolint:gosec // a small count
			t.Errorf("%s has %d versions, want at least %d", agent.ID, agent.Versions, *growthVersions)
		}
		agents++
	}
	if agents != *growthAgents {
		t.Errorf("%d agents, want %d", agents, *growthAgents)
	}
}
