// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/benchcmd"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var calmDuration = flag.Duration("calm.duration", 4*time.Second, "how long TestCalm looks on: idle, loaded, and starved (at most a minute)")

// Claim: only the loss of a leader causes an election. Idle time, load, a disk that stalls for a
// second and CPU starvation cause none. Method: check that the term and the leader are unchanged
// after each of these conditions. -calm.duration=10m runs each condition for ten minutes.
func TestCalm(t *testing.T) {
	testutil.Long(t)
	starved := min(*calmDuration, time.Minute)
	f, disks := startOnDisks(t, 3)
	steps := []struct {
		name string
		do   func(t *testing.T, leader int) (valid bool)
	}{
		{"idle", func(t *testing.T, _ int) bool {
			t.Helper()
			wait(t, *calmDuration)
			return true
		}},
		{"loaded", func(t *testing.T, _ int) bool {
			t.Helper()
			hawserFor(t, f, *calmDuration, "bench", "save", "--clients", "64", "--size", "1024")
			return true
		}},
		{"machine starved", func(t *testing.T, _ int) bool {
			t.Helper()
			if starved < time.Minute {
				t.Skip("SKIPPED: starves the tests of other packages too; run it with -calm.duration=1m or more")
			}
			hogs := startHogs(t, 8*runtime.NumCPU())
			hawserFor(t, f, starved, "bench", "save", "--clients", "4", "--size", "1024")
			hogs()
			return true
		}},
		{"leader starved", func(t *testing.T, leader int) bool {
			t.Helper()
			throttle(t, f, leader, starved)
			return true
		}},
		{"disk of the leader stands still for 1 s", func(t *testing.T, leader int) bool {
			t.Helper()
			return stallDisk(t, f, disks, leader)
		}},
		{"disk of a follower stands still for 1 s", func(t *testing.T, leader int) bool {
			t.Helper()
			return stallDisk(t, f, disks, (leader+1)%3)
		}},
	}
	for _, step := range steps {
		t.Run(step.name, func(t *testing.T) {
			leader, before := f.Leader(t), currentTerm(t, f)
			for tries := 0; !step.do(t, leader); leader, before = f.Leader(t), currentTerm(t, f) {
				if tries++; tries == 10 {
					t.Skip("SKIPPED: the machine is too busy for this")
				}
			}
			if after := currentTerm(t, f); after != before || f.Leader(t) != leader {
				t.Errorf("term %d became %d, the leader was node %d and is node %d", before, after, leader+1, f.Leader(t)+1)
			}
		})
	}
}

func currentTerm(t *testing.T, f *cmdtest.Cluster) uint64 {
	t.Helper()
	return cmdtest.Decode[cmdutil.StatusView](t, f.Want(t, cmdutil.ExitOK, "", "cluster", "status", "-o", "json").Stdout).Term
}

func wait(t *testing.T, d time.Duration) {
	t.Helper()
	select {
	case <-time.After(d):
	case <-t.Context().Done():
	}
}

// hawserFor runs a benchmark for the duration d, and fails the test if it had errors.
func hawserFor(t *testing.T, f *cmdtest.Cluster, d time.Duration, args ...string) {
	t.Helper()
	args = append(args, "--duration", d.String(), "-o", "json")
	cmd := exec.CommandContext(t.Context(), f.Bin, args...)
	cmd.Env = append(os.Environ(), "HAWSER_ENDPOINTS="+strings.Join(f.Endpoints(), ","))
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("hawser %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	if r := cmdtest.Decode[benchcmd.Result](t, string(out)); r.Ops == 0 || r.Errors != 0 {
		t.Errorf("%d operations, %d errors", r.Ops, r.Errors)
	}
}

// startHogs keeps n processes busy until stop is called or the test ends.
func startHogs(t *testing.T, n int) (stop func()) {
	t.Helper()
	var hogs []*exec.Cmd
	stop = func() {
		for _, hog := range hogs {
			_ = hog.Process.Kill() // the process may have exited already
			_ = hog.Wait()         // Wait returns an error, because the process was killed
		}
		hogs = nil
	}
	t.Cleanup(func() { stop() })
	for range n {
		hog := exec.Command("sh", "-c", "while :; do :; done")
		hog.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := hog.Start(); err != nil {
			t.Fatal(err)
		}
		hogs = append(hogs, hog)
	}
	return stop
}

// throttle lets a node run for only 50 ms of every 250 ms.
func throttle(t *testing.T, f *cmdtest.Cluster, node int, d time.Duration) {
	t.Helper()
	p := f.Process(node)
	for end := time.Now().Add(d); time.Now().Before(end); {
		err := p.Signal(syscall.SIGSTOP)
		wait(t, 200*time.Millisecond)
		if err := errors.Join(err, p.Signal(syscall.SIGCONT)); err != nil {
			t.Fatal(err)
		}
		wait(t, 50*time.Millisecond)
	}
}

// stallDisk freezes a node's file system for a second under load, and reports whether the trial is
// valid. A leader transfers leadership if its disk stalls for two seconds. If a busy machine made
// the freeze last that long, the trial is invalid and must be repeated.
func stallDisk(t *testing.T, f *cmdtest.Cluster, disks []string, node int) (valid bool) {
	t.Helper()
	if disks == nil {
		t.Skip("SKIPPED: freezing a file system needs root, loop devices, mkfs.ext4 and fsfreeze")
	}
	done := make(chan error, 1)
	var frozen time.Duration // upper bound on how long the file system was frozen
	go func() {
		time.Sleep(time.Second)
		began := time.Now()
		err := tool("fsfreeze", "--freeze", disks[node])
		time.Sleep(time.Second)
		err = errors.Join(err, tool("fsfreeze", "--unfreeze", disks[node]))
		frozen = time.Since(began)
		done <- err
	}()
	got := f.Want(t, cmdutil.ExitOK, "", "bench", "failover", "--duration", "3s", "-o", "json")
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	r := cmdtest.Decode[benchcmd.FailoverResult](t, got.Stdout)
	t.Logf("frozen for %v, longest gap %.0f ms, longest save %.0f ms", frozen, r.LongestGap, r.Max)
	return frozen < 1500*time.Millisecond
}

// startOnDisks starts a cluster with one file system per node. If this machine cannot create file
// systems, the nodes share one, and disks is nil.
func startOnDisks(t *testing.T, nodes int) (f *cmdtest.Cluster, disks []string) {
	t.Helper()
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, nodes)
	if err != nil {
		t.Fatal(err)
	}
	disks = mountDisks(t, dir, nodes)
	for i := range disks {
		plan[i].Dir = filepath.Join(disks[i], "data")
	}
	return cmdtest.StartClusterWith(t, dir, plan, nil), disks
}

func mountDisks(t *testing.T, dir string, n int) (disks []string) {
	t.Helper()
	if os.Getuid() != 0 {
		return nil
	}
	for i := range n {
		image, at := filepath.Join(dir, "image"+strconv.Itoa(i)), filepath.Join(dir, "disk"+strconv.Itoa(i))
		// A sparse file, large enough that the node never reports a full disk.
		err := errors.Join(tool("truncate", "-s", "8G", image), tool("mkfs.ext4", "-q", image), os.Mkdir(at, 0o700), tool("mount", "-o", "loop", image, at))
		if err != nil {
			t.Log("no file systems of our own: ", err)
			return nil
		}
		t.Cleanup(func() {
			_ = tool("fsfreeze", "--unfreeze", at) // if a test left it frozen
			if err := tool("umount", at); err != nil {
				t.Error(err)
			}
		})
		disks = append(disks, at)
	}
	return disks
}

func tool(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
