// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/long"
	wallclock "github.com/hawserdb/hawser/jepsen/clock"
)

// Claim: a node whose clock is 32 days ahead, then behind, neither removes archives nor misdates them,
// as a follower or as the leader, and warns.
func TestOperator_ClockAhead(t *testing.T) {
	long.Test(t)
	const wrongBy = 32 * 24 * time.Hour
	place := t.TempDir()
	f := startArchiving(t, 3, place, "--backup-every", "2s", "--backup-keep", "30d")
	wall, err := wallclock.Take(f.Process(0).PID()) // n1 is the first in turn unless it leads
	if err != nil {
		t.Fatal(err)
	}
	f.archiveChanges(t, place, 4)
	for _, step := range []struct {
		leader string
		by     time.Duration
	}{{"n2", wrongBy}, {"n1", wrongBy}, {"n2", -wrongBy}} {
		before := archivesIn(t, place)
		if err := wall.Set(step.by); err != nil {
			t.Fatal(err)
		}
		f.await(t, step.leader+" leads", func() bool {
			f.hawser(t, "", "cluster", "transfer", step.leader)
			return f.Nodes()[f.leader(t)].Name == step.leader
		})
		f.archiveChanges(t, place, 2)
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
	if !strings.Contains(f.Process(0).Tail(1<<20), "this machine's clock differs from the cluster's") {
		t.Error("the node did not warn")
	}
}
