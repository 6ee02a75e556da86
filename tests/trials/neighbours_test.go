// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/benchload"
	"github.com/hawserdb/hawser/internal/loadgen"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var (
	neighboursTime    = flag.Duration("neighbours.duration", 200*time.Millisecond, "how long small saves are measured each time in TestNeighbours")
	neighboursRounds  = flag.Int("neighbours.rounds", 1, "how often each kind of work has its turn")
	neighboursClients = flag.Int("neighbours.clients", 1, "clients that save small states")
	neighboursLarge   = flag.Int("neighbours.large", 1<<20, "bytes of a large state")
	neighboursOld     = flag.Int("neighbours.old", oldVersions, "versions that retention removes")
	neighboursProgram = flag.String("neighbours.program", "", "measure this program, not the one that is built from here")
	neighboursOnly    = flag.String("neighbours.only", "", "measure only kinds of work that have this in their name")
)

// neighbourhood is a cluster in which small saves are measured concurrently with other work.
type neighbourhood struct {
	*cmdtest.Cluster
	conns []*client.Client
	// large is a file with a large, random state.
	large string
	// joining is a fourth node. One of the workloads starts this node to make it join the cluster.
	joining *localcluster.Cluster
	// saved counts the large states that were saved, and old counts the calls of makeOld.
	saved, old int
}

// work is a workload that may slow small saves. Its prepare function runs before the measurement.
// Its run function is called at least once, and repeatedly until ctx is done. Either function may
// be nil.
type work struct {
	name         string
	prepare, run func(ctx context.Context, t *testing.T, n *neighbourhood)
}

// works lists the workloads in the order in which they run.
var works = []work{
	{"nothing", nil, func(ctx context.Context, _ *testing.T, _ *neighbourhood) { <-ctx.Done() }},
	{"a large state is saved", nil, func(_ context.Context, t *testing.T, n *neighbourhood) {
		t.Helper()
		n.saved++
		begin := time.Now()
		n.hawser(t, "state", "save", fmt.Sprintf("large/%d", n.saved), "-f", n.large, "--timeout", "50s") //nolint:contextcheck // the command must finish
		t.Logf("the large state was saved in %v", time.Since(begin).Round(100*time.Millisecond))
	}},
	{"an archive is saved", nil, func(_ context.Context, t *testing.T, n *neighbourhood) {
		t.Helper()
		n.hawser(t, "snapshot", "save", filepath.Join(n.Dir, "archive"), "--force", "--prefix", "large") //nolint:contextcheck // the command must finish
	}},
	{"versions are verified", nil, func(_ context.Context, t *testing.T, n *neighbourhood) {
		t.Helper()
		n.Want(t, 0, "", "state", "verify", "large") //nolint:contextcheck // the command must finish
	}},
	{"a node catches up", nil, catchUp},
	{"retention removes versions", makeOld, removeOld},
}

// Claim: small saves continue during all other work. Method: clients save continuously, first alone
// and then with each workload in turn. `make neighbours` runs longer, and prints the increase of
// the p99 latency.
func TestNeighbours(t *testing.T) {
	testutil.Trial(t)
	n := startNeighbourhood(t)
	usual := &loadgen.Tally{}
	beside := make([]loadgen.Tally, len(works))
	for range *neighboursRounds {
		for i, w := range works {
			if i == 0 || !strings.Contains(w.name, *neighboursOnly) {
				continue
			}
			if w.prepare != nil {
				w.prepare(t.Context(), t, n)
			}
			n.measure(t, works[0], usual)
			n.measure(t, w, &beside[i])
		}
	}
	t.Logf("%-28s %8s %10s %10s %6s", "beside", "saves", "p50", "p99", "ratio")
	for i := range works {
		h := &beside[i]
		if i == 0 {
			h = usual
		}
		if h.Count() == 0 {
			continue
		}
		t.Logf("%-28s %8d %10v %10v %6.1f", works[i].name, h.Count(), h.Quantile(0.5).Round(10*time.Microsecond),
			h.Quantile(0.99).Round(10*time.Microsecond), float64(h.Quantile(0.99))/float64(usual.Quantile(0.99)))
	}
}

func startNeighbourhood(t *testing.T) *neighbourhood {
	t.Helper()
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, 4)
	if err != nil {
		t.Fatal(err)
	}
	n := &neighbourhood{Cluster: cmdtest.StartClusterOf(t, *neighboursProgram, dir, plan[:3], nil)}
	n.joining = localcluster.NewCluster(localcluster.Config{Path: n.Bin, Nodes: plan, BootstrapNodes: 3, SecretFile: n.Secret})
	t.Cleanup(func() {
		if err := n.joining.KillAll(); err != nil {
			t.Error(err)
		}
	})
	for range benchload.ConnectionsFor(*neighboursClients) {
		n.conns = append(n.conns, n.Dial(t, "neighbours"))
	}
	n.large = filepath.Join(n.Dir, "large")
	state := make([]byte, *neighboursLarge)
	_, _ = rand.Read(state) // Read never fails
	if err := os.WriteFile(n.large, state, 0o600); err != nil {
		t.Fatal(err)
	}
	return n
}

// hawser runs a command in a separate process, so that the command does not slow the test process
// that measures the small saves.
func (n *neighbourhood) hawser(t *testing.T, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), n.Bin, args...)
	cmd.Env = append(os.Environ(), "HAWSER_ENDPOINTS="+strings.Join(n.Endpoints(), ","))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("hawser %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// measure runs the workload w, and adds the latencies of the concurrent small saves to latencies.
func (n *neighbourhood) measure(t *testing.T, w work, latencies *loadgen.Tally) {
	t.Helper()
	workers := benchload.NewWorkers(n.conns, *neighboursClients, *neighboursClients, 1024)
	before := latencies.Count()
	latencies.Run(t.Context(), len(workers), workers.Save, min(*neighboursTime, benchload.WarmUp), func() {
		working, end := context.WithTimeout(t.Context(), *neighboursTime)
		defer end()
		for working.Err() == nil {
			w.run(working, t, n)
		}
		for late := time.Now().Add(cmdtest.CommandTimeout); latencies.Count() == before && time.Now().Before(late); {
			time.Sleep(time.Millisecond)
		}
	})
	if latencies.Failed() > 0 {
		t.Errorf("%d saves failed while %s: %v", latencies.Failed(), w.name, latencies.Err())
	}
	if latencies.Count() == before {
		t.Errorf("nothing was saved while %s", w.name)
	}
}

// oldVersions is the number of versions per agent before retention removes all but one.
const oldVersions = 200

// makeOld saves agents with oldVersions versions each, so that removeOld has versions to remove.
func makeOld(ctx context.Context, t *testing.T, n *neighbourhood) {
	t.Helper()
	n.old++
	var group sync.WaitGroup
	for i := range max(1, *neighboursOld/oldVersions) {
		group.Go(func() {
			w := benchload.Workers{{Agents: []*client.Agent{n.conns[0].Agent(fmt.Sprintf("old-%d/%d", n.old, i))}, State: make([]byte, 1024)}}
			for v := range oldVersions {
				if err := w.Save(ctx, 0, v); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	group.Wait()
}

// removeOld makes retention remove the versions from makeOld. The stores are compacted soon after.
func removeOld(ctx context.Context, t *testing.T, n *neighbourhood) {
	t.Helper()
	n.Want(t, 0, "", "retention", "set", fmt.Sprintf("old-%d", n.old), "--keep-last", "1") //nolint:contextcheck // commands have their own timeout
	<-ctx.Done()
}

// catchUp starts a node without data, and removes it once it has fetched the state.
func catchUp(ctx context.Context, t *testing.T, n *neighbourhood) {
	t.Helper()
	const joiner = 3
	node := n.joining.Nodes()[joiner]
	if err := errors.Join(os.RemoveAll(node.Dir), n.joining.Start(joiner)); err != nil {
		t.Fatal(err)
	}
	ready, cancel := context.WithTimeout(context.WithoutCancel(ctx), cmdtest.CommandTimeout)
	defer cancel()
	if err := errors.Join(n.joining.Ready(ready, joiner), n.joining.KillAll()); err != nil {
		t.Fatal(err)
	}
	n.Want(t, 0, "", "cluster", "remove", node.Name) //nolint:contextcheck // commands have their own timeout
}
