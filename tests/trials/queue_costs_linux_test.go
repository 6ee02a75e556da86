// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var (
	queueCostAgents = flag.Int("queues.agents", 1000, "finished runs and sleeping agents that TestQueueCosts compares with none")
	queueCostTime   = flag.Duration("queues.duration", time.Second, "length of each period in which TestQueueCosts measures CPU time")
	queueCostSettle = flag.Int("queues.settle", 2, "periods between the creation of the sleeping agents and the period that counts")
)

// queueCostSamples is the number of samples for each median.
const queueCostSamples = 300

// TestQueueCosts measures the costs that must not grow with finished runs and sleeping agents, and the
// latency of a wake-up. `make queues` runs it with a million agents, and prints the measurements.
func TestQueueCosts(t *testing.T) {
	testutil.Trial(t)
	t.Run("wake-up", func(t *testing.T) {
		measureWakeUp(t, 1)
		measureWakeUp(t, 3)
	})
	t.Run("finished runs", measureWorkerStart)
	t.Run("sleeping agents", func(t *testing.T) {
		var none, many time.Duration
		t.Run("none", func(t *testing.T) { none = measureIdleCPU(t, 0, 1) })
		t.Run("many", func(t *testing.T) { many = measureIdleCPU(t, *queueCostAgents, *queueCostSettle) })
		t.Logf("RESULT: CPU time with %d sleeping agents: %v; with none: %v; %.2f times", *queueCostAgents, many, none, many.Seconds()/none.Seconds())
	})
}

// measureWakeUp compares a save with the time from the start of a send to the start of the step.
func measureWakeUp(t *testing.T, nodes int) {
	t.Helper()
	f := cmdtest.StartCluster(t, nodes)
	steps := serveChats(t, f)
	c := f.Dial(t, "sender")
	sender, saved := c.Sender(), c.Agent("saved")
	var saves, wakeUps []time.Duration
	for i := range queueCostSamples {
		begin := time.Now()
		_, err := saved.Save(t.Context(), fmt.Append(nil, i))
		saves = append(saves, time.Since(begin))
		cmdtest.NoError(t, err)
		begin = time.Now()
		_, err = sender.Send(t.Context(), fmt.Sprint("chat/", i%50), []byte("hello"), client.CreateRecipient())
		cmdtest.NoError(t, err)
		wakeUps = append(wakeUps, (<-steps).Sub(begin))
		time.Sleep(20 * time.Millisecond) // the worker's save and release must not delay the next sample
	}
	save, wakeUp := medianTime(saves), medianTime(wakeUps)
	t.Logf("RESULT: %d nodes, p50 from a message to its step: %v; of a save: %v; %.2f times", nodes, wakeUp, save, wakeUp.Seconds()/save.Seconds())
}

// measureWorkerStart measures the time from a new connection to the first claim of a run. It alternates
// between a node with finished runs and a node without any.
func measureWorkerStart(t *testing.T) {
	const workflow = "v3:orders:order"
	labels := func(status string) client.SaveOption {
		return client.Labels(map[string]string{"run": status, "workflow": workflow})
	}
	clusters := []*cmdtest.Cluster{cmdtest.StartCluster(t, 1), cmdtest.StartCluster(t, 1)}
	fillAgents(t, clusters[1], "runs/", *queueCostAgents, labels("done"), client.Finish())
	time.Sleep(*queueCostTime)
	starters := []*client.Client{clusters[0].Dial(t, "starter"), clusters[1].Dial(t, "starter")}
	var times [2][]time.Duration
	for sample := range queueCostSamples {
		for i, f := range clusters {
			run := starters[i].Agent(fmt.Sprint("runs/open-", sample))
			_, err := run.Save(t.Context(), []byte("{}"), labels("open"))
			cmdtest.NoError(t, err)
			begin := time.Now()
			worker := f.Dial(t, "worker")
			claims, err := worker.ClaimDue(t.Context(), client.DueRequest{Prefix: "runs", Topics: []client.Topic{{Name: workflow}}, Max: 8, Wait: time.Minute})
			times[i] = append(times[i], time.Since(begin))
			if err != nil || len(claims) != 1 || claims[0].Agent().ID() != run.ID() {
				t.Fatalf("got the claims %v (%v), want only %s", claims, err, run.ID())
			}
			cmdtest.NoError(t, claims[0].Delete(t.Context()))
			cmdtest.NoError(t, claims[0].Release(t.Context()))
			cmdtest.NoError(t, worker.Close())
		}
	}
	none, many := medianTime(times[0]), medianTime(times[1])
	t.Logf("RESULT: p50 of a worker's start with %d finished runs: %v; with none: %v; %.2f times", *queueCostAgents, many, none, many.Seconds()/none.Seconds())
}

// measureIdleCPU returns the CPU time of one node and one worker while the given number of agents sleep.
// The first settle periods are only logged, because the node may still verify and compact the new saves.
func measureIdleCPU(t *testing.T, agents, settle int) (last time.Duration) {
	t.Helper()
	f := cmdtest.StartCluster(t, 1)
	serveChats(t, f)
	fillAgents(t, f, "chat/", agents, client.WakeAt("chat", time.Now().Add(24*time.Hour)))
	queues, err := f.Dial(t, "operator").Queues(t.Context(), "chat")
	if err != nil || agents > 0 && (len(queues) != 1 || queues[0].Sleeping != uint64(agents)) {
		t.Fatalf("got the queues %+v (%v), want %d sleeping agents", queues, err, agents)
	}
	debug.FreeOSMemory() // collect the garbage from creating the agents now, so that it does not count toward the CPU time of the worker in this process
	used := func() (node, worker time.Duration) {
		var usage syscall.Rusage
		cmdtest.NoError(t, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return procfs.CPUTime(f.Process(0).PID()), time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	for period := range settle + 1 {
		nodeBefore, workerBefore := used()
		time.Sleep(*queueCostTime)
		node, worker := used()
		pending, err := localcluster.Metric(t.Context(), http.DefaultClient, f.Nodes()[0].HTTP, "hawser_verify_pending")
		cmdtest.NoError(t, err)
		t.Logf("CPU time in period %d of %v: node %v, worker %v; %.0f agents wait for verification",
			period+1, *queueCostTime, node-nodeBefore, worker-workerBefore, pending)
		last = node - nodeBefore + worker - workerBefore
	}
	return last
}

// serveChats serves the prefix "chat" until the test ends. The channel receives the start time of each
// step.
func serveChats(t *testing.T, f *cmdtest.Cluster) <-chan time.Time {
	t.Helper()
	c, steps := f.Dial(t, "worker"), make(chan time.Time, queueCostSamples)
	var worker sync.WaitGroup
	t.Cleanup(worker.Wait)
	worker.Go(func() {
		defer close(steps)
		err := agent.Serve(t.Context(), c, agent.Service[int]{Prefix: "chat"}, func(ctx context.Context, turn *agent.Turn[int]) error {
			steps <- time.Now()
			*turn.State++
			_, err := turn.Message(ctx)
			return err
		})
		if err != nil {
			t.Error(err)
		}
	})
	return steps
}

// fillAgents creates n agents whose names begin with prefix.
func fillAgents(t *testing.T, f *cmdtest.Cluster, prefix string, n int, opts ...client.SaveOption) {
	t.Helper()
	const batch, writers = 64, 8
	c, err := client.Dial(client.Config{Endpoints: f.Endpoints(), Instance: "filler", MaxCachedBytes: -1})
	cmdtest.NoError(t, err)
	defer c.Close()
	begin := time.Now()
	var next atomic.Int64
	var group sync.WaitGroup
	for range writers {
		group.Go(func() {
			for !t.Failed() {
				first := int(next.Add(batch)) - batch
				if first >= n {
					return
				}
				var saves []client.Saving
				for i := first; i < min(first+batch, n); i++ {
					saves = append(saves, client.SaveOf(c.Agent(fmt.Sprintf("%s%08d", prefix, i)), fmt.Append(nil, i), opts...))
				}
				if _, err := c.SaveAll(t.Context(), saves...); err != nil {
					t.Error(err)
				}
			}
		})
	}
	if group.Wait(); t.Failed() {
		t.FailNow()
	}
	t.Logf("created %d agents in %v", n, time.Since(begin).Round(time.Millisecond))
}

func medianTime(times []time.Duration) time.Duration {
	sorted := slices.Sorted(slices.Values(times))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}
