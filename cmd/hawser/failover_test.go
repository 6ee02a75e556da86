// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"flag"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/benchcmd"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/jepsen/faultnet"
)

var failoverTrials = flag.Int("failover.trials", 1, "kills of the leader in TestFailover_Trials, and as many freezes")

// Claim: writes resume after the leader's process is killed, frozen or stopped. Method: run "bench
// failover" against all nodes during the fault, and then bring the node back. `make failover` runs many
// trials, and checks how long writes paused. TestCluster_FailsOverQuickly in package cluster checks that
// in virtual time.
func TestFailover_Trials(t *testing.T) {
	testutil.Long(t)
	if runtime.GOOS == "windows" {
		t.Skip("a process cannot be frozen here")
	}
	f := cmdtest.StartCluster(t, 3)
	for _, fault := range []struct {
		name             string
		middle, longest  time.Duration // limits for the median and the maximum of many trials on an idle machine
		strike, recovery func(leader int) error
	}{
		{
			"killed", 300 * time.Millisecond, 800 * time.Millisecond,
			func(i int) error { return f.Process(i).Kill() },
			f.Start,
		},
		{
			"frozen", 1300 * time.Millisecond, 2500 * time.Millisecond,
			func(i int) error { return f.Process(i).Signal(syscall.SIGSTOP) },
			func(i int) error { return f.Process(i).Signal(syscall.SIGCONT) },
		},
		{
			"stopped gracefully", 100 * time.Millisecond, 100 * time.Millisecond,
			func(i int) error {
				ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
				defer cancel()
				return f.Process(i).Stop(ctx)
			},
			f.Start,
		},
	} {
		t.Run(fault.name, func(t *testing.T) {
			checkFailover(t, f, fault.middle, fault.longest, fault.strike, fault.recovery)
		})
	}
}

// Claim: a leader that is silently cut off from the network is replaced. Method: the same as
// in TestFailover_Trials, with each node in its own network namespace.
func TestFailover_Cut(t *testing.T) {
	testutil.Long(t)
	const nodes = 3
	network, err := faultnet.New(nodes, 1)
	if err != nil {
		t.Skip("SKIPPED: no network namespaces here: ", err)
	}
	t.Cleanup(func() {
		if err := network.Close(); err != nil {
			t.Error(err)
		}
	})
	var hosts []string
	for i := range nodes {
		hosts = append(hosts, network.Address(i))
	}
	var mend func()
	cut := func(i int) error {
		var links [][2]int
		for other := range nodes + 1 { // the test process counts as one more host, after the nodes
			if other != i {
				links = append(links, [2]int{i, other}, [2]int{other, i})
			}
		}
		mend = network.Degrade(links, faultnet.Quality{Cut: true})
		return nil
	}
	dir := t.TempDir()
	f := cmdtest.StartClusterWith(t, dir, localcluster.PlanHosts(dir, hosts), network.Within, "--insecure")
	checkFailover(t, f, 1300*time.Millisecond, 2500*time.Millisecond, cut, func(int) error { mend(); return nil })
}

// checkFailover injects one kind of fault repeatedly. With 30 or more trials, it checks the median and the
// maximum of the times in which writes were unavailable. Those limits need an idle machine.
func checkFailover(t *testing.T, f *cmdtest.Cluster, median, longest time.Duration, inject, recovery func(int) error) {
	t.Helper()
	var gaps []time.Duration
	for range *failoverTrials {
		gaps = append(gaps, measureFailover(t, f, inject, recovery))
	}
	slices.Sort(gaps)
	p50 := (gaps[(len(gaps)-1)/2] + gaps[len(gaps)/2]) / 2
	maxGap := gaps[len(gaps)-1]
	t.Logf("%d trials: longest gap p50 %v, max %v; all: %v", len(gaps), p50, maxGap, gaps)
	if len(gaps) >= 30 && (p50 > median || maxGap > longest) {
		t.Errorf("p50 %v and max %v, wanted are %v and %v", p50, maxGap, median, longest)
	}
}

// measureFailover measures the longest time without an acknowledged write around one
// fault of the leader.
func measureFailover(t *testing.T, f *cmdtest.Cluster, inject, recovery func(int) error) time.Duration {
	t.Helper()
	leader := f.Leader(t)
	struck := make(chan error, 1)
	timer := time.AfterFunc(1500*time.Millisecond+rand.N(500*time.Millisecond), func() { struck <- inject(leader) })
	defer timer.Stop()
	got := f.Want(t, cmdutil.ExitOK, "", "bench", "failover", "--duration", "4s", "-o", "json")
	if err := <-struck; err != nil {
		t.Fatal(err)
	}
	probe := f.Dial(t, "probe").Agent("probe")
	cmdtest.Eventually(t, func() bool { // the leader is still down
		_, err := probe.Save(t.Context(), nil, client.Overwrite())
		return err == nil
	})
	if err := recovery(leader); err != nil {
		t.Fatal(err)
	}
	var r benchcmd.FailoverResult
	if err := json.Unmarshal([]byte(got.Stdout), &r); err != nil {
		t.Fatal(err)
	}
	if r.Writes == 0 || r.LongestGap <= 0 {
		t.Fatalf("nothing was measured: %+v", r)
	}
	f.WaitReady(t)
	return time.Duration(r.LongestGap * float64(time.Millisecond))
}

// Claim: a node does not mistake a suspended machine for a hung disk, even if the pause exceeds the
// disk timeout. Method: suspend the node processes under write load, so that some are in the middle
// of a disk write.
func TestServer_MachineSuspended(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	f := cmdtest.StartCluster(t, 3)
	load := exec.CommandContext(t.Context(), f.Bin, "bench", "save", "--clients", "32", "--duration", "15s")
	load.Env = append(os.Environ(), "HAWSER_ENDPOINTS="+strings.Join(f.Endpoints(), ","))
	if err := load.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = load.Wait() }() // some of its saves may have failed
	time.Sleep(2 * time.Second)
	for _, s := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
		for i := range f.Nodes() {
			if err := f.Process(i).Signal(s); err != nil {
				t.Fatal(err)
			}
		}
		if s == syscall.SIGSTOP {
			time.Sleep(11 * time.Second)
		}
	}
	time.Sleep(2 * time.Second)
	for i := range f.Nodes() {
		select {
		case <-f.Process(i).Done():
			t.Errorf("node %d ended with code %d; its log:\n%s", i+1, f.Process(i).ExitCode(), f.Process(i).Tail(1000))
		default:
		}
	}
}
