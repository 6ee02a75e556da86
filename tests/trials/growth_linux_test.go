// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/telemetry/histogram"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var (
	growthAgents   = flag.Int("growth.agents", 1000, "agents that TestGrowth compares with a thousand")
	growthVersions = flag.Int("growth.versions", 2, "versions of each agent")
	growthSize     = flag.Int("growth.size", 600, "bytes of each state")
	growthClients  = flag.Int("growth.clients", 16, "clients that save and restore")
	growthTime     = flag.Duration("growth.duration", 200*time.Millisecond, "how long saves are measured")
	growthDeltas   = flag.Bool("growth.deltas", false, "save differences, not whole states")
	growthStores   = flag.String("growth.stores", "", "keep the filled stores in this directory, for later runs")
	growthProgram  = flag.String("growth.program", "", "measure this program, not the one that is built from here")
	growthLevel    = flag.Int("growth.level", int(fsm.MaxLevel), "feature level of the stores; the program must know it")
)

// growing is the cluster of TestGrowth, which stores many agents, together with its clients.
type growing struct {
	*cmdtest.Cluster
	conns []*client.Client
	// heads holds the newest version number of each agent. Only one client saves each agent.
	heads []uint64
	// steppers holds one list of agents per client. The client saves a delta for each of these
	// agents in turn. turns counts each client's calls, and selects the client's next agent.
	steppers [][]stepper
	turns    []int
	// stored is the total number of bytes that the cluster has stored for the delta saves.
	stored atomic.Int64
}

// stepper is an agent whose saves are sent as deltas, because its handle caches the previous state.
type stepper struct {
	n     int
	agent *client.Agent
	state []byte
}

// Claim: saves, restores and restarts are no slower with many agents than with few, and nodes need
// no more memory. Method: three nodes start from a prefilled store, clients save and restore random
// agents, and finally all nodes are killed and restarted. `make growth` runs this with a thousand
// and a million agents, and prints the measurements.
func TestGrowth(t *testing.T) {
	testutil.Trial(t)
	for _, agents := range slices.Compact([]int{1000, *growthAgents}) {
		t.Run(fmt.Sprint(agents), func(t *testing.T) {
			g := startGrowing(t, agents, nil)
			g.measureSaves(t)
			memory, disk := g.size(t)
			g.measure(t, *growthTime/3, g.restore) // discard this first measurement, which overlaps with compactions left over from the saves
			restores := g.measure(t, *growthTime/10, g.restore)
			t.Logf("%.0f restores/s, p99 %v; %d MiB of memory, %d MiB on disk",
				float64(restores.Count())/(*growthTime/10).Seconds(), restores.Quantile(0.99), memory, disk)
			cmdtest.NoError(t, g.KillAll())
			begin := time.Now()
			cmdtest.NoError(t, g.StartAll())
			g.WaitReady(t)
			t.Logf("killed, and all ready again after %v", time.Since(begin).Round(time.Millisecond))
			g.verify(t)
		})
	}
}

// startGrowing starts three nodes with the given number of agents, and waits until the nodes have
// loaded them into memory. If wrapper is not nil, it starts each node, and the nodes share no files.
func startGrowing(t *testing.T, agents int, wrapper func(node int) []string) *growing {
	t.Helper()
	store := grownStore(t, agents)
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, 3)
	cmdtest.NoError(t, err)
	g := &growing{Cluster: cmdtest.StartClusterOf(t, *growthProgram, dir, plan, wrapper), heads: slices.Repeat([]uint64{uint64(*growthVersions)}, agents)} //nolint:gosec // a small, non-negative count
	cmdtest.NoError(t, g.StopAll(t.Context()))
	g.adopt(t, store)
	if wrapper != nil {
		g.unshareTables(t)
	}
	begin := time.Now()
	cmdtest.NoError(t, g.StartAll())
	g.WaitReady(t)
	for range 4 {
		cfg := client.Config{Endpoints: g.Endpoints(), Instance: "growth"}
		if *growthDeltas {
			cfg.MaxCachedBytes = math.MaxInt64 // without the cached state, an agent would save whole states
		}
		c, err := client.Dial(cfg)
		cmdtest.NoError(t, err)
		t.Cleanup(func() { _ = c.Close() })
		g.conns = append(g.conns, c)
	}
	if agents < 10_000 { // nodes preload agents only in large stores
		return g
	}
	for i := range g.Nodes() {
		for !strings.Contains(g.Process(i).Tail(1<<20), "agents were read into memory") {
			if time.Since(begin) > 5*cmdtest.CommandTimeout {
				t.Fatalf("node %d has not read its agents into memory", i)
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
	t.Logf("the agents were in memory %v after the start", time.Since(begin).Round(time.Second))
	return g
}

func growthName(agent int) string { return fmt.Sprintf("growth/%d", agent) }

func (g *growing) agent(n int) *client.Agent { return g.conns[n%len(g.conns)].Agent(growthName(n)) }

// save saves a random agent of the given client through a new handle. A new handle does not know
// the agent's head version, so the node must search the agent's history for an earlier attempt of
// the same request. That search takes two extra calls if the agent has more than 64 versions. For
// such an agent, save therefore passes the expected head version.
func (g *growing) save(ctx context.Context, caller int, state []byte) error {
	n := mathrand.IntN(len(g.heads) / *growthClients)**growthClients + caller
	_, _ = rand.Read(state) // Read never fails
	var condition client.SaveOption = client.Overwrite()
	if g.heads[n] >= 64 {
		condition = client.ExpectVersion(g.heads[n])
	}
	v, err := g.agent(n).Save(ctx, state, condition)
	if err == nil {
		g.heads[n] = v.Number
	}
	return err
}

// prepareSteps restores all agents, so that their next saves are deltas, and then saves each agent
// once. It prints the rate of these first saves separately, because they need more disk reads than
// later saves.
func (g *growing) prepareSteps(t *testing.T) {
	t.Helper()
	each := len(g.heads) / *growthClients
	g.steppers, g.turns = make([][]stepper, *growthClients), make([]int, *growthClients)
	for caller := range g.steppers {
		for _, i := range mathrand.Perm(each) {
			n := i**growthClients + caller
			g.steppers[caller] = append(g.steppers[caller], stepper{n: n, agent: g.agent(n)})
		}
	}
	g.run(t, func(done int) bool { return done < each }, func(ctx context.Context, caller int, _ []byte) error {
		s := g.next(caller)
		checkpoint, err := s.agent.Restore(ctx)
		if err == nil {
			s.state = checkpoint.State
		}
		return err
	})
	begin := time.Now()
	first := g.run(t, func(done int) bool { return done < each }, g.step)
	t.Logf("the first difference of each agent: %.0f saves/s, p99 %v", float64(first.Count())/time.Since(begin).Seconds(), first.Quantile(0.99))
	if mean := g.stored.Load() / int64(each**growthClients); mean > int64(*growthSize/2) {
		t.Fatalf("a save has stored %d bytes: these were no differences", mean)
	}
	runtime.GC() // free the discarded handles now, so that GC does not disturb the measurement
}

// next returns the client's next agent in round-robin order.
func (g *growing) next(caller int) *stepper {
	g.turns[caller]++
	return &g.steppers[caller][g.turns[caller]%len(g.steppers[caller])]
}

// step changes a tenth of the state of a client's next agent, and saves it.
func (g *growing) step(ctx context.Context, caller int, _ []byte) error {
	s := g.next(caller)
	_, _ = rand.Read(s.state[:len(s.state)/10]) // Read never fails
	v, err := s.agent.Save(ctx, s.state)
	if err == nil {
		g.heads[s.n] = v.Number
		g.stored.Add(v.StoredSize)
	}
	return err
}

func (g *growing) restore(ctx context.Context, _ int, _ []byte) error {
	checkpoint, err := g.agent(mathrand.IntN(len(g.heads))).Restore(ctx)
	if err == nil && len(checkpoint.State) != *growthSize {
		err = fmt.Errorf("%d bytes, saved were %d", len(checkpoint.State), *growthSize)
	}
	return err
}

// measureSaves prints the rate of saves and the cost of one save. It first saves for half the
// duration without measuring, because nodes verify and compact saved data with a delay.
func (g *growing) measureSaves(t *testing.T) {
	t.Helper()
	save := g.save
	if *growthDeltas {
		g.prepareSteps(t)
		save = g.step
	}
	g.measure(t, *growthTime/2, save)
	leader := g.Leader(t)
	nodes := []int{leader, (leader + 1) % 3}
	before := []nodeCost{g.cost(t, nodes[0]), g.cost(t, nodes[1])}
	saves := g.measure(t, *growthTime, save)
	t.Logf("%.0f saves/s, p50 %v, p99 %v", float64(saves.Count())/growthTime.Seconds(), saves.Quantile(0.5), saves.Quantile(0.99))
	count := int64(saves.Count()) //nolint:gosec // a non-negative count
	for i, role := range []string{"leader", "follower"} {
		now := g.cost(t, nodes[i])
		t.Logf("a save costs the %s %v; it reads %d bytes from disk and writes %d", role,
			((now.processor - before[i].processor) / time.Duration(count)).Round(time.Microsecond),
			(now.read-before[i].read)/count, (now.written-before[i].written)/count)
	}
}

// growthCall is a call that a test client makes. caller is the client's index, and state is the
// client's buffer for a state.
type growthCall = func(ctx context.Context, caller int, state []byte) error

// measure makes all clients repeat a call for the duration, and at least once.
func (g *growing) measure(t *testing.T, duration time.Duration, call growthCall) *histogram.Histogram {
	t.Helper()
	end := time.Now().Add(duration)
	return g.run(t, func(done int) bool { return done == 0 || time.Now().Before(end) }, call)
}

// run makes each client repeat a call for as long as the predicate returns true. The predicate
// receives the number of calls that the client has made.
func (g *growing) run(t *testing.T, more func(done int) bool, call growthCall) *histogram.Histogram {
	t.Helper()
	latencies := &histogram.Histogram{}
	var group sync.WaitGroup
	for caller := range *growthClients {
		group.Go(func() {
			state := make([]byte, *growthSize)
			for done := 0; more(done); done++ {
				begin := time.Now()
				if err := call(t.Context(), caller, state); err != nil {
					t.Error(err)
					return
				}
				latencies.Add(time.Since(begin))
			}
		})
	}
	if group.Wait(); t.Failed() {
		t.FailNow()
	}
	return latencies
}

// nodeCost is a node's CPU time and disk I/O since its start.
type nodeCost struct {
	processor     time.Duration
	read, written int64
}

func (g *growing) cost(t *testing.T, node int) nodeCost {
	t.Helper()
	pid := g.Process(node).PID()
	return nodeCost{procfs.CPUTime(pid), procNumber(t, pid, "io", "read_bytes"), procNumber(t, pid, "io", "write_bytes")}
}

// size returns the memory of the largest node and the disk space of all, in MiB.
func (g *growing) size(t *testing.T) (memory, disk int64) {
	t.Helper()
	for i, node := range g.Nodes() {
		memory = max(memory, procNumber(t, g.Process(i).PID(), "status", "RssAnon")<<10) // RssAnon excludes memory-mapped files
		err := filepath.WalkDir(node.Dir, func(_ string, entry fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) {
				return nil // the file was removed during the walk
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

// procNumber returns a number from a process's file in /proc.
func procNumber(t *testing.T, pid int, file, name string) (number int64) {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	cmdtest.NoError(t, err)
	_, value, found := strings.Cut(string(text), "\n"+name+":")
	if _, err := fmt.Sscan(value, &number); !found || err != nil {
		t.Fatalf("no %s in %s", name, text)
	}
	return number
}

// verify checks that a thousand agents have the version that was saved last.
func (g *growing) verify(t *testing.T) {
	t.Helper()
	for n := 0; n < len(g.heads); n += max(1, len(g.heads)/1000) {
		checkpoint, err := g.agent(n).Restore(t.Context())
		cmdtest.NoError(t, err)
		if checkpoint.Version.Number != g.heads[n] {
			t.Errorf("%s has version %d, want %d", growthName(n), checkpoint.Version.Number, g.heads[n])
		}
	}
}
