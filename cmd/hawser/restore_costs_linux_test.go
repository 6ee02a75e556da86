// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdtest"
	"github.com/hawserdb/hawser/internal/loadgen"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/testutil"
)

var (
	restoresPrevious = flag.String("restores.previous", "", "the program with which TestRestoreCosts compares this tree; by default the tree itself")
	restoresTime     = flag.Duration("restores.duration", 500*time.Millisecond, "length of each measurement of TestRestoreCosts")
	restoresRounds   = flag.Int("restores.rounds", 1, "number of rounds of TestRestoreCosts")
	restoresClients  = flag.Int("restores.clients", 16, "number of concurrent restores in TestRestoreCosts")
)

// restoredAgents is the number of agents for each [chainShape].
const restoredAgents = 64

// chainShape describes a keyframe of size random bytes, and deltas that each add step random bytes.
type chainShape struct{ size, deltas, step int }

func (s chainShape) agent(i int) string { return fmt.Sprintf("chain-%d-%d/%d", s.size, s.deltas, i) }

// TestRestoreCosts compares the CPU time that two node processes need for a restore by a client without
// a cache. `make restores` runs it against the last release, and prints the measurements.
func TestRestoreCosts(t *testing.T) {
	testutil.Trial(t)
	shapes := []chainShape{{4 << 10, 24, 200}, {32 << 10, 24, 2 << 10}, {4 << 10, 0, 0}}
	program := builtBinary(t)
	nodes := []*testCluster{startWithChains(t, cmp.Or(*restoresPrevious, program), shapes), startWithChains(t, program, shapes)}
	for _, node := range nodes {
		node.awaitScrubber(t)
	}
	median := func(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }
	for _, shape := range shapes {
		var micros [2][]float64
		var ratios []float64
		for round := range *restoresRounds {
			for _, i := range []int{round % 2, 1 - round%2} {
				micros[i] = append(micros[i], nodes[i].restoreMicros(t, shape))
			}
			ratios = append(ratios, micros[1][round]/micros[0][round])
		}
		t.Logf("RESULT: the node's CPU time for a keyframe of %d bytes and %d deltas of %d: %.0f µs; previous: %.0f µs; %.2f times (%.2f to %.2f)",
			shape.size, shape.deltas, shape.step, median(micros[1]), median(micros[0]), median(ratios), slices.Min(ratios), slices.Max(ratios))
	}
}

// startWithChains starts one node of a program, and saves the agents of each shape. It then restarts the
// node, so that restores read the engine's files instead of its memtable.
func startWithChains(t *testing.T, program string, shapes []chainShape) *testCluster {
	t.Helper()
	f := &testCluster{bin: program, dir: t.TempDir()}
	plan, err := localcluster.PlanFree(f.dir, 1)
	cmdtest.NoError(t, err)
	f.secret = filepath.Join(f.dir, "secret")
	cmdtest.NoError(t, os.WriteFile(f.secret, []byte(strings.Repeat("0123456789abcdef", 4)), 0o600))
	f.Cluster = localcluster.NewCluster(localcluster.Config{Path: program, Nodes: plan, SecretFile: f.secret})
	t.Cleanup(func() { cmdtest.NoError(t, f.KillAll()) })
	cmdtest.NoError(t, f.StartAll())
	f.waitReady(t)
	c := f.dial(t, "writer")
	for _, shape := range shapes {
		cmdtest.NoError(t, loadgen.Each(t.Context(), restoredAgents, 64, func(i int) error { return shape.save(t.Context(), c, i) }))
	}
	cmdtest.NoError(t, f.StopAll(t.Context()))
	cmdtest.NoError(t, f.StartAll())
	f.waitReady(t)
	return f
}

// awaitScrubber waits until the node has verified the new versions, whose cost would count for the restores.
func (f *testCluster) awaitScrubber(t *testing.T) {
	t.Helper()
	metric := func(name string) float64 {
		value, err := localcluster.Metric(t.Context(), http.DefaultClient, f.Nodes()[0].HTTP, name)
		cmdtest.NoError(t, err)
		return value
	}
	for start := time.Now(); metric("hawser_verified_versions_total") == 0 || metric("hawser_verify_pending") > 0; time.Sleep(time.Second) {
		if time.Since(start) > 5*time.Minute {
			t.Fatal("the node has not verified the new versions")
		}
	}
}

// save saves the versions of agent i, and returns an error if they do not form one chain.
func (s chainShape) save(ctx context.Context, c *client.Client, i int) error {
	agent, state := c.Agent(s.agent(i)), make([]byte, s.size+s.deltas*s.step)
	_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(state) // documented never to fail
	for n := range s.deltas + 1 {
		v, err := agent.Save(ctx, state[:s.size+n*s.step])
		if err != nil {
			return err
		}
		if n > 0 && v.StoredSize >= int64(s.size) {
			return fmt.Errorf("version %d of %s is a keyframe", v.Number, v.Agent)
		}
	}
	return nil
}

// restoreMicros returns the node's CPU time per restore of a random agent, in microseconds.
func (f *testCluster) restoreMicros(t *testing.T, shape chainShape) float64 {
	t.Helper()
	c, err := client.Dial(client.Config{Endpoints: f.Endpoints(), MaxCachedBytes: -1})
	cmdtest.NoError(t, err)
	defer c.Close()
	var tally loadgen.Tally
	var used time.Duration
	tally.Run(t.Context(), *restoresClients, func(ctx context.Context, _, _ int) error {
		_, err := c.Agent(shape.agent(rand.IntN(restoredAgents))).Restore(ctx)
		return err
	}, *restoresTime/8, func() {
		before := procfs.CPUTime(f.Process(0).PID())
		time.Sleep(*restoresTime)
		used = procfs.CPUTime(f.Process(0).PID()) - before
	})
	cmdtest.NoError(t, tally.Err())
	return float64(used.Microseconds()) / float64(tally.Count())
}
