// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/snapshot"
)

// held is an archive taken before an agent was purged.
var held = archiveOf(snapshot.Header{Generation: 1, Revision: 10, CreatedAt: time.Unix(1, 0)},
	&snapshot.Agent{ID: hawser.AgentID{Namespace: "default", Name: "other"}, Head: 1, Floor: 1, Deleted: 1},
	&snapshot.Agent{ID: hawser.AgentID{Namespace: "default", Name: "purged"}, Head: 2, Floor: 2, Deleted: 1})

// putHeld stores n archives that still contain the purged agent. The newest is an hour old.
func (s *memLocation) putHeld(n int) {
	for i := range n {
		at := time.Now().Add(-time.Hour - time.Duration(i)*6*time.Hour)
		s.files[backupstore.Name(cluster, at)] = &item{Buffer: *bytes.NewBuffer(bytes.Clone(held)), shelf: s, complete: true}
	}
}

// holding returns the number of archives that still contain the purged agent.
func (s *memLocation) holding(t *testing.T) (n int) {
	t.Helper()
	complete, _, err := backupstore.List(t.Context(), s, cluster)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range complete {
		a, done, err := backupstore.Open(t.Context(), s, f.Name, nil)
		if err != nil {
			continue // skip a damaged archive
		}
		if a.Summary().Deleted == 2 {
			n++
		}
		if err := done(); err != nil {
			t.Error(err)
		}
	}
	return n
}

// eventually waits until ok returns true. Archive encoders cannot be shared between synctest
// bubbles, so these tests use the real clock.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("not within a minute: " + what)
		}
	}
}

// After a new archive, a node removes purged agents from the older archives. If that node stops,
// the next one continues. No archive is lost, and no work is repeated.
func TestSchedule_Purges(t *testing.T) {
	testutil.Medium(t)
	s := &memLocation{files: map[string]*item{}, purges: 1, every: 2 * time.Second}
	s.putHeld(6)
	nodes := []*node{start(s, 0, 0), start(s, 1, 0)}
	eventually(t, "the first node begins", func() bool { return nodes[0].works() > 0 })
	nodes[0].Close()
	defer nodes[1].Close()
	eventually(t, "no archive has the agent", func() bool { return s.holding(t) == 0 })
	if n := s.count(t); n < 7 {
		t.Errorf("%d archives are left of 6 and the new ones", n)
	}
	round := func() {
		n := s.count(t)
		eventually(t, "there are new archives", func() bool { return s.count(t) > n+1 })
	}
	round() // a second round covers the archive that was the newest during the first round
	before, _, _ := backupstore.List(t.Context(), s, cluster)
	round()
	for _, f := range before {
		if !s.has(f.Name) {
			t.Errorf("%s, without the agent, was written again", f.Name)
		}
	}
	if status := nodes[1].Status(); status.Unpurged != "" || time.Since(status.Purged) > time.Minute {
		t.Errorf("%+v", status)
	}
}

// works returns the number of pauses that the node made while it rewrote archives.
func (n *node) works() (rested int) {
	n.set(func() { rested = n.rested })
	return rested
}

// An archive that cannot be rewritten is left unchanged and reported. The other archives are
// rewritten.
func TestSchedule_PurgesNoDamaged(t *testing.T) {
	s := &memLocation{files: map[string]*item{}, purges: 1, every: 2 * time.Second}
	s.putHeld(4)
	complete, _, err := backupstore.List(t.Context(), s, cluster)
	if err != nil {
		t.Fatal(err)
	}
	damaged := complete[2].Name
	s.files[damaged].Bytes()[100] ^= 1
	n := start(s, 0, 0)
	defer n.Close()
	eventually(t, "the damaged one is told", func() bool {
		text := n.Status().Unpurged
		return strings.Contains(text, "1 archives in the shelf") && strings.Contains(text, damaged)
	})
	eventually(t, "all others are done", func() bool { return s.holding(t) <= 1 })
	if f, err := s.Open(t.Context(), damaged); err != nil || f.Size() != int64(len(held)) {
		t.Errorf("the damaged one is gone: %v", err)
	}
}

// A purge needs no new archive in an otherwise unchanged cluster, and also covers archives dated in
// the future.
func TestSchedule_PurgesWhileIdle(t *testing.T) {
	testutil.Medium(t)
	s := &memLocation{files: map[string]*item{}, every: time.Second, idle: true}
	s.putHeld(2)
	s.files[backupstore.Name(cluster, time.Now().Add(1000*time.Hour))] = &item{Buffer: *bytes.NewBuffer(bytes.Clone(held)), shelf: s, complete: true}
	s.put(time.Now().Add(-time.Minute))
	n := start(s, 0, 0)
	defer n.Close()
	eventually(t, "the first round is over", func() bool { return !n.Status().Purged.IsZero() })
	purged := time.Now()
	s.set(func() { s.purges = 1 })
	eventually(t, "no archive has the agent", func() bool { return s.holding(t) == 0 && n.Status().Purged.After(purged) })
	if status := n.Status(); status.Written != 0 {
		t.Errorf("%+v", status)
	}
}
