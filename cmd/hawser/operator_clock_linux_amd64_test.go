// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/jepsen/faultclock"
)

// Claim: a node whose clock is wrong by 32 days warns about it, and neither removes archives nor
// gives them a wrong date. This holds for a clock that is ahead or behind, on a follower or on the
// leader.
func TestOperator_ClockAhead(t *testing.T) {
	testutil.Long(t)
	const wrongBy = 32 * 24 * time.Hour
	place := t.TempDir()
	f := startArchiving(t, 3, place, "--backup-every", "2s", "--backup-keep", "30d")
	wall, err := faultclock.Attach(f.Process(0).PID()) // attach to the clock of n1, the node that writes the first backup unless it is the leader
	if err != nil {
		t.Fatal(err)
	}
	archiveChanges(t, f, place, 4)
	for _, step := range []struct {
		leader string
		by     time.Duration
	}{{"n2", wrongBy}, {"n1", wrongBy}, {"n2", -wrongBy}} {
		before := archivesIn(t, place)
		if err := wall.Set(step.by); err != nil {
			t.Fatal(err)
		}
		cmdtest.Await(t, step.leader+" leads", func() bool {
			f.Hawser(t, "", "cluster", "transfer", step.leader)
			return f.Nodes()[f.Leader(t)].Name == step.leader
		})
		archiveChanges(t, f, place, 2)
		after := archivesIn(t, place)
		for _, a := range before {
			if !slices.Contains(after, a) {
				t.Errorf("%+v: %s was removed", step, a.Name)
			}
		}
		for _, a := range after {
			if time.Since(a.At).Abs() > time.Hour {
				t.Errorf("%+v: an archive is named %s", step, a.Name)
			}
		}
	}
	if !strings.Contains(f.Process(0).Tail(1<<20), "this machine's clock differs from the cluster time") {
		t.Error("the node did not warn")
	}
}

// Claim: if all clocks are ahead during an election, the cluster behaves as documented. The
// cluster's time stays ahead, and a condition reports the problem. The cluster keeps the last
// archive from before the jump. A new cluster gets all states, and has the right time.
func TestOperator_AllClocksAhead(t *testing.T) {
	testutil.Long(t)
	place := t.TempDir()
	f := startArchiving(t, 3, place, "--backup-every", "2s", "--backup-keep", "30d")
	archiveChanges(t, f, place, 1)
	var walls []*faultclock.Clock
	for i := range f.Nodes() {
		wall, err := faultclock.Attach(f.Process(i).PID())
		cmdtest.NoError(t, err)
		cmdtest.NoError(t, wall.Set(32*24*time.Hour))
		walls = append(walls, wall)
	}
	isAhead := func(f *cmdtest.Cluster) bool {
		got := f.Hawser(t, "", "cluster", "status", "-o", "json")
		if got.Code != cmdutil.ExitOK {
			return false
		}
		at, err := time.Parse(time.RFC3339Nano, cmdtest.Decode[cmdutil.StatusView](t, got.Stdout).MachineTime)
		return err == nil && time.Until(at) > time.Hour
	}
	cmdtest.Await(t, "a new leader moves the cluster's time", func() bool {
		f.Hawser(t, "", "cluster", "transfer")
		return isAhead(f)
	})
	archiveChanges(t, f, place, 4)
	for _, wall := range walls {
		cmdtest.NoError(t, wall.Set(0))
	}
	all := archivesIn(t, place)
	_, before := backupstore.SplitAt(all, time.Now().Add(time.Hour))
	if len(before) == 0 {
		t.Fatalf("no archive from before the jump is left: %v", all)
	}

	next := cmdtest.StartCluster(t, 1)
	next.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", filepath.Join(place, before[0].Name))
	next.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", filepath.Join(place, all[0].Name), "--prefix", "a")
	got, want := next.Want(t, cmdutil.ExitOK, "", "state", "restore", "a"), f.Want(t, cmdutil.ExitOK, "", "state", "restore", "a")
	if got.Stdout != want.Stdout || isAhead(next) {
		t.Errorf("the new cluster has %q, want %q; is its time ahead? %v", got.Stdout, want.Stdout, isAhead(next))
	}
	cmdtest.Await(t, "the doctor names the cause", func() bool { return strings.Contains(f.Hawser(t, "", "doctor").Stdout, "cluster-time-ahead") })
}
