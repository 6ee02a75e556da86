// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package recovery

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// Claim: an OOM kill is distinguished from other kills, and memory pressure from a hang. Method:
// the test supplies the kernel's files.
func TestStartProcess_Memory(t *testing.T) {
	root := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		name = filepath.Join(root, "sys/fs/cgroup", name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("memory.events", "oom_kill 4\n")
	write("memory.max", "104857600\n")
	write("memory.current", "1048576\n")
	child, err := StartProcess(t.Context(), Process{
		Agent: "a", Client: hawsertest.Start(t), Builds: []Build{{Name: "1", Command: []string{"sleep", "600"}}}, files: procfs.Files(root),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = child.Close() }()
	until := func(what string, is func(Evidence) bool) Evidence {
		t.Helper()
		for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
			e, err := child.Observe(t.Context())
			if err == nil && is(e) {
				return e
			}
			if err != nil || time.Now().After(end) {
				t.Fatalf("not so: %s: %+v, %v", what, e, err)
			}
		}
	}
	write("memory.current", "104800000\n")
	until("it has no room", func(e Evidence) bool { return e.ShortOfMemory == "99 of 100 MiB are taken" })
	write("memory.current", "1048576\n")
	until("it has room", func(e Evidence) bool { return e.ShortOfMemory == "" })
	for kills, want := range map[string]bool{"oom_kill 4\n": false, "oom_kill 5\n": true} {
		write("memory.events", "oom_kill 4\n")
		if err := child.Act(t.Context(), Restart, agent.Decision{}); err != nil {
			t.Fatal(err)
		}
		write("memory.events", kills)
		if err := syscall.Kill(child.PID(), syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		e := until("it has ended", func(e Evidence) bool { return e.Exit != nil })
		if kind, evidence := Classify(e, Limits{}); (kind == ExhaustedResources) != want {
			t.Errorf("%v from %q, after %s", kind, evidence, kills)
		}
	}
}
