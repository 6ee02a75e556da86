// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"bytes"
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var (
	disksProgram  = flag.String("disks.program", "", "hawser program of TestDisks (default: the checkout's)")
	disksBaseline = flag.String("disks.baseline", "", "another hawser program, with which TestDisks compares large saves")
	disksBench    = flag.String("disks.bench", "", "the program of tools/bench, with whose etcd nodes TestDisks compares large saves")
	disksFlush    = flag.Duration("disks.flush", 5*time.Millisecond, "duration of a volume's flush")
	disksRate     = flag.Int("disks.rate", 125, "bandwidth of a volume, in MB/s")
	disksRounds   = flag.Int("disks.rounds", 3, "rounds of stalls and of large saves")
	disksTime     = flag.Duration("disks.duration", 8*time.Second, "duration of each measurement of large saves")
	disksVolume   = flag.String("disks.volume", "3G", "size of the small volume")
	disksGiB      = flag.Int64("disks.gib", 20, "GiB of saves on the small volume")
	disksState    = flag.Int("disks.state", 250, "size of the small node's state, in MiB")
)

// TestDisks runs nodes on volumes with the limits of a cloud disk, on a small volume, and with little
// memory. It needs root, FUSE and loop devices. `make disks` runs it.
func TestDisks(t *testing.T) {
	testutil.Trial(t)
	t.Run("stalls", testStalls)
	t.Run("small-volume", testSmallVolume)
	t.Run("small-node", testSmallNode)
	t.Run("large-saves", testLargeSaves)
}

// fleet counts the events of live agents.
type fleet struct{ starts, saves, lost atomic.Int64 }

// startFleet runs agents that save about every two seconds, until the test ends.
func startFleet(t *testing.T, conn *client.Client, agents int) *fleet {
	t.Helper()
	f := &fleet{}
	counters := map[agent.EventKind]*atomic.Int64{agent.Restored: &f.starts, agent.Saved: &f.saves, agent.Lost: &f.lost}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for i := range agents {
		cfg := agent.Config[int]{Name: fmt.Sprint("live/", i), New: func() *int { return new(int) }, OnEvent: func(e agent.Event) {
			if counter := counters[e.Kind]; counter != nil {
				counter.Add(1)
			}
		}}
		running.Go(func() {
			err := agent.Run(t.Context(), conn, cfg, func(ctx context.Context, turn *agent.Turn[int]) error {
				*turn.State++
				async.Sleep(ctx, time.Second+time.Duration(i)*2*time.Second/time.Duration(agents))
				return ctx.Err()
			})
			if t.Context().Err() == nil {
				t.Errorf("%s has ended: %v", cfg.Name, err)
			}
		})
	}
	cmdtest.Await(t, "all agents run", func() bool { return f.starts.Load() >= int64(agents) })
	return f
}

// Claim: no agent loses its claim while the disks that the leader needs for a majority stall.
func testStalls(t *testing.T) {
	const agents, stall = 200, 7 * time.Second
	volumes := newCloudVolumes(t, 3)
	c := startOnVolumes(t, *disksProgram, volumes)
	f := startFleet(t, c.Dial(t, "fleet"), agents)
	// The nodes of each case are counted from the leader.
	for _, tc := range []struct {
		name                 string
		down, stalled, stops []int
	}{
		{name: "both followers stall", stalled: []int{1, 2}},
		{name: "one follower stalls while the other is down", down: []int{1}, stalled: []int{2}},
		{name: "the leader and a follower stall", stalled: []int{0, 1}},
		{name: "the leader is stopped while a follower stalls", stalled: []int{1}, stops: []int{0}},
	} {
		for range *disksRounds {
			leader, lostBefore := c.Leader(t), f.lost.Load()
			stop := func(nodes []int) {
				for _, i := range nodes {
					cmdtest.NoError(t, c.Process((leader+i)%3).Stop(t.Context()))
				}
			}
			stop(tc.down)
			stallEnd := time.Now().Add(stall)
			for _, i := range tc.stalled {
				volumes[(leader+i)%3].stall(t, stall)
			}
			stop(tc.stops)
			time.Sleep(time.Until(stallEnd))
			savesBefore := f.saves.Load()
			cmdtest.Await(t, "the agents save again", func() bool { return f.saves.Load() >= savesBefore+agents })
			lost := f.lost.Load() - lostBefore
			t.Logf("%s for %v: %d of %d claims ended", tc.name, stall, lost, agents)
			if lost > 0 {
				t.Fail()
			}
			for _, i := range append(tc.down, tc.stops...) {
				cmdtest.NoError(t, c.Start((leader+i)%3))
			}
			c.WaitReady(t)
		}
	}
}

// Claim: a node with default settings accepts any amount of saves on a small volume, if its agents keep
// one version. Method: two agents save 4 MiB without a pause, and the node is killed three times.
func testSmallVolume(t *testing.T) {
	const agents, stateBytes, runs = 2, 4 << 20, 4
	mount, dir := mountImage(t, newImage(t, *disksVolume)), t.TempDir()
	plan, err := localcluster.PlanFree(dir, 1)
	cmdtest.NoError(t, err)
	plan[0].Dir = filepath.Join(mount, "data")
	c := cmdtest.StartClusterOf(t, *disksProgram, dir, plan, nil)
	c.Want(t, 0, "", "retention", "set", "--keep-last", "1")
	conn := c.Dial(t, "saver")
	var saved atomic.Int64
	for run := range int64(runs) {
		began := time.Now()
		var savers sync.WaitGroup
		var minFree [agents]uint64
		for i := range agents {
			savers.Go(func() {
				a, state := conn.Agent(fmt.Sprint("a", i)), make([]byte, stateBytes)
				for minFree[i] = 1 << 62; saved.Load() < (run+1)*(*disksGiB<<30)/runs; saved.Add(stateBytes) {
					_, _ = rand.Read(state)
					if _, err := a.Save(t.Context(), state, client.Overwrite()); err != nil {
						t.Errorf("after %d MiB: %v", saved.Load()>>20, err)
						return
					}
					if free, _, err := disk.Space(disk.OS, mount); err == nil {
						minFree[i] = min(minFree[i], free)
					}
				}
			})
		}
		savers.Wait()
		t.Logf("%d MiB saved, in %v since the node's start; at least %d MiB were free; MiB in use: %s",
			saved.Load()>>20, time.Since(began).Round(time.Second), min(minFree[0], minFree[1])>>20, diskUsage(plan[0].Dir))
		if t.Failed() {
			return
		}
		cmdtest.NoError(t, c.KillAll())
		cmdtest.NoError(t, c.StartAll())
		c.WaitReady(t)
	}
}

// diskUsage describes the sizes of a running node's log and store.
func diskUsage(dir string) string {
	sizes := map[string]int64{}
	for _, name := range []string{"wal", "state"} {
		_ = filepath.Walk(filepath.Join(dir, name), func(_ string, info os.FileInfo, err error) error {
			if err == nil { // the node removes files meanwhile
				sizes[name] += info.Size()
			}
			return nil
		})
	}
	return fmt.Sprintf("log %d, store %d", sizes["wal"]>>20, sizes["state"]>>20)
}

// Claim: a node with 512 MiB holds a large state with small changes, and stays below 450 MiB while it
// verifies that state, also after a restart. If it cannot rebuild the state, it names the agent. No HTTP
// request for a large state kills it.
func testSmallNode(t *testing.T) {
	const memory, limit, verifyTime = 512 << 20, 450, 30 * time.Second
	group, dir := memoryCgroup(t, memory), t.TempDir()
	plan, err := localcluster.PlanFree(dir, 1)
	cmdtest.NoError(t, err)
	c := cmdtest.StartClusterOf(t, *disksProgram, dir, plan, func(int) []string { return group.wrapper() })
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	a, state := c.Dial(t, "saver").Agent("large"), make([]byte, *disksState<<20)
	_, _ = rand.Read(state)
	for i := range 3 {
		_, _ = rand.Read(state[i<<20:][:1000])
		_, err := a.Save(ctx, state)
		cmdtest.NoError(t, err)
	}
	for _, phase := range []string{"after the saves", "after a restart"} {
		peak := peakAnonymous(t, c.Process(0), verifyTime)
		t.Logf("%s, the idle node takes up to %d MiB", phase, peak)
		if peak >= limit {
			t.Errorf("want less than %d MiB", limit)
		}
		doctor := c.Hawser(t, "", "doctor").Stdout
		verified := c.Hawser(t, "", "state", "verify")
		t.Logf("state verify: %s%s", verified.Stdout, verified.Stderr)
		if !strings.Contains(verified.Stdout, "; 0 bad") {
			t.Error("want no bad version")
		}
		if isNamed := strings.Contains(doctor, `agent "large"`); isNamed != (verified.Code != 0) {
			t.Errorf("state verify has exited with %d, but the doctor reports:\n%s", verified.Code, doctor)
		}
		cmdtest.NoError(t, c.KillAll())
		cmdtest.NoError(t, c.StartAll())
		c.WaitReady(t)
	}
	ctx, cancel = context.WithCancel(ctx)
	var callers sync.WaitGroup
	defer callers.Wait()
	defer cancel()
	for _, size := range []int{20 << 20, 60 << 20, 100 << 20, len(state)} {
		callers.Go(func() { saveAndLoad(ctx, t, plan[0].HTTP, state[:min(size, len(state))]) })
	}
	t.Logf("with HTTP requests, the node takes up to %d MiB", peakAnonymous(t, c.Process(0), verifyTime))
}

// saveAndLoad saves and loads versions of a state over HTTP until ctx ends, and also loads the agent "large".
// It logs the number of responses with each status.
func saveAndLoad(ctx context.Context, t *testing.T, address string, state []byte) {
	t.Helper()
	statuses := map[string]int{}
	call := func(method, agent string, body io.Reader, size int) {
		req, _ := http.NewRequestWithContext(ctx, method, "http://"+address+"/v1/state/"+agent, body)
		req.ContentLength = int64(size)
		resp, err := http.DefaultClient.Do(req)
		if err == nil { // the node closes the connection of an upload that it rejects
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
			statuses[fmt.Sprint(method, " ", agent, " ", resp.StatusCode)]++
		}
		async.Sleep(ctx, 500*time.Millisecond)
	}
	for name := fmt.Sprint(len(state)>>20, "MiB"); ctx.Err() == nil; {
		change := rand.Text()
		call(http.MethodPut, name, io.MultiReader(strings.NewReader(change), bytes.NewReader(state[len(change):])), len(state))
		call(http.MethodGet, name, nil, 0)
		call(http.MethodGet, "large", nil, 0)
	}
	t.Log(statuses)
}

// peakAnonymous returns the most anonymous memory that a process takes during d, in MiB.
func peakAnonymous(t *testing.T, p *localcluster.Process, d time.Duration) (peak int) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID())) // empty if the process has ended
		_, rest, _ := strings.Cut(string(status), "RssAnon:")
		var kib int
		if _, err := fmt.Sscan(rest, &kib); err != nil {
			t.Fatalf("the node has ended after it took %d MiB", peak)
		}
		peak = max(peak, kib>>10)
	}
	return peak
}
