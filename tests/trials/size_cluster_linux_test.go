// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// sized is a cluster of TestSize.
type sized struct {
	growing
	conn *client.Client
	// count is the number of agents or files with which the store was filled.
	count int
	// retired is the CPU time of the nodes that have ended. commandCPU and commandMemory describe the
	// commands of the current step.
	retired, commandCPU time.Duration
	commandMemory       int64
}

func startProgram(t *testing.T, nodes int) *cmdtest.Cluster {
	t.Helper()
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, nodes)
	cmdtest.NoError(t, err)
	return cmdtest.StartClusterOf(t, *growthProgram, dir, plan, nil)
}

// startSized starts three nodes with copies of a store, which was filled with count agents or files.
func startSized(t *testing.T, store string, count int) *sized {
	t.Helper()
	begin := time.Now()
	s := &sized{Cluster: startProgram(t, 3), count: count}
	cmdtest.NoError(t, s.StopAll(t.Context()))
	s.adopt(t, store)
	for pair := range strings.SplitSeq(*sizeEnv, ",") {
		if name, value, ok := strings.Cut(pair, "="); ok {
			t.Setenv(name, value)
		}
	}
	cmdtest.NoError(t, s.StartAll())
	cmdtest.NoError(t, s.ReadyAll(t.Context()))
	s.conn = s.Dial(t, "size")
	s.awaitQuiet(t)
	t.Logf("the nodes were set up in %v", time.Since(begin).Round(time.Second))
	return s
}

// awaitQuiet waits until the nodes have finished the intensive work that follows a start.
func (s *sized) awaitQuiet(t *testing.T) {
	t.Helper()
	const period = time.Second
	before := -period
	s.await(t, period, func() bool {
		used := s.nodeCPU() - before
		before += used
		return used < period/5
	})
}

// measureStep runs a step, prints its costs, and returns the CPU time of its commands and the nodes.
func (s *sized) measureStep(t *testing.T, step sizeStep) time.Duration {
	t.Helper()
	s.commandCPU, s.commandMemory = 0, 0
	begin, before := time.Now(), s.nodeCPU()
	step.run(s, t)
	nodes := s.nodeCPU() - before
	var nodeMemory int64
	for i := range s.Nodes() {
		nodeMemory = max(nodeMemory, procNumber(t, s.Process(i).PID(), "status", "VmHWM"))
	}
	t.Logf("%-8s %7.1f s; CPU time: command %7.2f s, nodes %7.2f s; peak memory: command %5d MiB, a node so far %5d MiB",
		step.name, time.Since(begin).Seconds(), s.commandCPU.Seconds(), nodes.Seconds(), s.commandMemory>>10, nodeMemory>>10)
	return s.commandCPU + nodes
}

func (s *sized) nodeCPU() time.Duration {
	sum := s.retired
	for i := range s.Nodes() {
		sum += procfs.CPUTime(s.Process(i).PID())
	}
	return sum
}

// retire kills node i of c, and keeps its CPU time.
func (s *sized) retire(t *testing.T, c *cmdtest.Cluster, i int) {
	t.Helper()
	s.retired += procfs.CPUTime(c.Process(i).PID())
	cmdtest.NoError(t, c.Process(i).Kill())
}

// command runs a command line that must succeed, and returns its standard output.
func (s *sized) command(t *testing.T, args ...string) string {
	t.Helper()
	out, code := s.try(t, s.Cluster, args...)
	if code != 0 {
		t.Fatalf("hawser %s exits with %d:\n%s", strings.Join(args, " "), code, out)
	}
	return out
}

// try runs a command line against c, without a time limit. The output includes stderr after a failure.
func (s *sized) try(t *testing.T, c *cmdtest.Cluster, args ...string) (out string, code int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), c.Bin, args...)
	cmd.Env = append(os.Environ(), "HAWSER_ENDPOINTS="+strings.Join(c.Endpoints(), ","), "XDG_CONFIG_HOME="+filepath.Join(c.Dir, "config"))
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	cmdtest.NoError(t, cmd.Start())
	finished := make(chan error, 1)
	go func() { finished <- cmd.Wait() }()
	for isRunning := true; isRunning; {
		s.commandMemory = max(s.commandMemory, peakMemory(cmd.Process.Pid))
		select {
		case <-finished:
			isRunning = false
		case <-time.After(20 * time.Millisecond):
		}
	}
	s.commandCPU += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	if !cmd.ProcessState.Success() {
		return stdout.String() + stderr.String(), cmd.ProcessState.ExitCode()
	}
	return stdout.String(), 0
}

// peakMemory returns the peak memory of a process in KiB, or 0 if the process has ended. The value that
// wait reports would include the memory of this test.
func peakMemory(pid int) (kib int64) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, value, _ := strings.Cut(string(status), "VmHWM:")
	_, _ = fmt.Sscan(value, &kib)
	return kib
}

// metric returns a metric of node i, or 0 if the node does not report it.
func (s *sized) metric(t *testing.T, i int, name string) float64 {
	t.Helper()
	value, _ := localcluster.Metric(t.Context(), http.DefaultClient, s.Nodes()[i].HTTP, name)
	return value
}

// await polls done until it returns true. It fails if a node exits, or shortly before the test's timeout.
func (s *sized) await(t *testing.T, interval time.Duration, done func() bool) {
	t.Helper()
	deadline, hasDeadline := t.Deadline()
	for !done() {
		for i, node := range s.Nodes() {
			if !s.Process(i).Running() {
				t.Fatalf("node %s has exited", node.Name)
			}
		}
		if hasDeadline && time.Until(deadline) < 20*time.Second {
			t.Fatal("the step did not finish before the test's timeout")
		}
		time.Sleep(interval)
	}
}
