// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Claim: with --restart on-failure, a successful command completes the work for all processes that
// wait for its agent. A process that starts later runs the command again, unless it has --once.
func TestAgentRun_EndsForAll(t *testing.T) {
	t.Parallel()
	f := startCluster(t, 1)
	dir := t.TempDir()
	runs, end := filepath.Join(dir, "runs"), filepath.Join(dir, "end")
	script := `echo run >> ` + runs + `; until [ -e ` + end + ` ]; do sleep 0.05; done`
	args := []string{"agent", "run", "a", "--restart", "on-failure", "--", "sh", "-c", script}
	done := make(chan struct{})
	for range 3 {
		go func() {
			defer func() { done <- struct{}{} }()
			f.want(t, 0, "", args...)
		}()
	}
	c := f.dial(t, "observer")
	for waiting := 0; waiting < 2; time.Sleep(20 * time.Millisecond) {
		if h, err := c.Agent("a").Owner(t.Context()); err == nil && len(h.Holders) == 1 {
			waiting = h.Waiting
		}
	}
	if err := os.WriteFile(end, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		<-done
	}
	want := func(n int, when string) {
		t.Helper()
		if text, err := os.ReadFile(runs); err != nil || strings.Count(string(text), "run") != n {
			t.Errorf("%s the command has run %d times, want %d: %v", when, strings.Count(string(text), "run"), n, err)
		}
	}
	want(1, "in three processes")
	f.want(t, 0, "", append([]string{"agent", "run", "a", "--once"}, args[3:]...)...)
	want(1, "with --once")
	f.want(t, 0, "", args...)
	want(2, "started later")
	f.want(t, 2, "", "agent", "run", "a", "--once", "--", "true")
}
