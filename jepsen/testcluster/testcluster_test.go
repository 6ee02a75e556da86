// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/jepsen/faultfs"
)

// startScript starts a cluster whose only node is a shell script.
func startScript(t *testing.T, script string) *Cluster {
	t.Helper()
	nodes, err := localcluster.PlanFree(t.TempDir(), 1)
	if err != nil {
		t.Fatal(err)
	}
	within := func(int) []string { return []string{"sh", "-c", script} }
	r := &Cluster{Cluster: localcluster.NewCluster(localcluster.Config{Path: "hawser", Nodes: nodes, Wrapper: within}), slots: newSlotTable(1, 1)}
	r.Watchdog = newWatchdog(slog.New(slog.DiscardHandler), t.TempDir())
	if err := r.Start(0); err != nil {
		t.Fatal(err)
	}
	return r
}

// Claim: pauses nest, so starving a node does not end another fault's pause. A new process starts
// unpaused.
func TestCluster_PausesNest(t *testing.T) {
	r := startScript(t, "exec sleep 60")
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	must(r.Pause(0), r.Pause(0), r.Resume(0))
	if !r.Paused(0) {
		t.Error("the end of one pause has ended the other one")
	}
	must(r.Resume(0))
	runs := func() bool {
		for end := time.Now().Add(30 * time.Second); r.Paused(0); time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				return false
			}
		}
		return true
	}
	if !runs() {
		t.Error("it still stands when all pauses are over")
	}
	must(r.Pause(0), r.Kill(0), r.Start(0), r.Pause(0), r.Resume(0))
	if !runs() {
		t.Error("a new process stands for a pause of the old one")
	}
	must(r.Kill(0))
}

// Claim: Close returns an error if a node exits with a nonzero code, or had already exited.
func TestCluster_CloseChecksEveryExit(t *testing.T) {
	for _, test := range []struct {
		name, script string
		want         bool
	}{
		{"as it is to", "read x; exit 0", true},
		{"with a code", "read x; exit 13", false},
		{"before, by itself", "exit 0", false},
		{"before, with a code", "exit 2", false},
	} {
		r := startScript(t, test.script)
		if strings.HasPrefix(test.script, "exit") {
			<-r.Process(0).Done()
		}
		err := r.Close(t.Context())
		if _, ended := errors.AsType[*ExitError](err); ended == test.want || (err == nil) != test.want {
			t.Errorf("%s: %v", test.name, err)
		}
	}
}

// Claim: killing a node that has already exited does not hide that exit.
func TestCluster_KillReportsEarlierExit(t *testing.T) {
	r := startScript(t, "exit 2")
	<-r.Process(0).Done()
	if _, ended := errors.AsType[*ExitError](r.Kill(0)); !ended {
		t.Error("nobody hears of it")
	}
}

// Claim: only disk faults since the node's start explain its exit, and a slow disk explains only
// the exit code for a hung disk.
func TestExplains(t *testing.T) {
	before := faultfs.Counts{SyncErrors: 1, SlowSyncs: 1, HungSyncs: 1, Refused: 1}
	failed, full, slow, hung := before, before, before, before
	failed.SyncErrors++
	full.Refused++
	slow.SlowSyncs++
	hung.HungSyncs++
	for _, test := range []struct {
		name string
		now  faultfs.Counts
		code halt.Reason
		want bool
	}{
		{"nothing since it was started", before, halt.Log, false},
		{"nothing since it was started", before, halt.Hung, false},
		{"a failed sync", failed, halt.Engine, true},
		{"a failed sync", failed, halt.Hung, false},
		{"a failed sync", failed, halt.Diverged, false},
		{"a full disk", full, halt.Log, true},
		{"a full disk", full, halt.Directory, true},
		{"a failed sync", failed, halt.Directory, false},
		{"slow syncs", slow, halt.Hung, true},
		{"slow syncs", slow, halt.Engine, false},
		{"a sync that hung", hung, halt.Hung, true},
		{"a sync that hung", hung, halt.Stable, false},
	} {
		if got := explains(before, test.now, test.code.ExitCode()); got != test.want {
			t.Errorf("%s explains %q: %v, want %v", test.name, test.code, got, test.want)
		}
	}
}

// Claim: if any disk cannot be mounted, no node gets one.
func TestCluster_DisksForAllOrNone(t *testing.T) {
	nodes, err := localcluster.PlanFree(t.TempDir(), 2)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(nodes[1].Dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r, was := &Cluster{}, nodes[0].Dir
	if err := r.mount(Config{Log: slog.New(slog.DiscardHandler)}, nodes); err != nil {
		t.Fatal(err)
	}
	if r.Disks != nil || r.WithoutDisks == "" || nodes[0].Dir != was {
		t.Errorf("%d disks (%s), and the first node is at %s", len(r.Disks), r.WithoutDisks, nodes[0].Dir)
	}
}

// Claim: a panicked call is found anywhere in a log, however much output follows it.
func TestCluster_FindsPanickedCalls(t *testing.T) {
	dir := t.TempDir()
	log := filepath.Join(dir, "log")
	line := "level=ERROR msg=\"call panicked\" method=/hawser.v1.State/Save\n"
	text := "level=INFO msg=begins\n" + line + strings.Repeat(strings.Repeat("x", 100_000)+"\n", 20) + line + "the end"
	if err := os.WriteFile(log, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	r := &Cluster{Cluster: localcluster.NewCluster(localcluster.Config{Nodes: []localcluster.Node{{Name: "n1", Log: log}, {Name: "n2", Log: filepath.Join(dir, "none")}}})}
	found, logs, err := r.Panics()
	if len(found) != 2 || logs != 1 || err != nil {
		t.Errorf("%q in %d logs, %v", found, logs, err)
	}
}
