// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/hawserdb/hawser/examples/internal/build"
	"github.com/hawserdb/hawser/hawsertest"
)

// The agent is killed twice with SIGKILL, and each time resumes at the step after the last one that
// it printed.
func TestQuickstart_GoesOnAfterKill(t *testing.T) {
	program := build.Program(t, ".")
	cluster := hawsertest.StartCluster(t, 1)
	next := 1
	for range 3 {
		next = runAndKill(t, program, cluster.Endpoint(0), next)
	}
}

// runAndKill runs the agent, checks that its steps start at first, and kills it after three steps.
// It returns the step at which the next run must start.
func runAndKill(t *testing.T, program, endpoint string, first int) int {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program)
	cmd.Env = append(os.Environ(), "HAWSER_ENDPOINTS="+endpoint)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	step := first
	for ; step < first+3 && lines.Scan(); step++ {
		var got int
		if _, err := fmt.Sscanf(lines.Text(), "step %d", &got); err != nil || got != step {
			t.Errorf("printed %q where step %d should be", lines.Text(), step)
		}
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Error(err)
	}
	for lines.Scan() { // read the steps printed before the signal arrived
		step++
	}
	_ = cmd.Wait() // the error only reports the kill
	if t.Failed() {
		t.FailNow()
	}
	return step
}
