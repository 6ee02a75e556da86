// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"slices"
	"testing"

	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Claim: a leader below the floor never chooses a level that would stop a responding member, or end the
// hold of an earlier release.
func TestChooseFirstLevel(t *testing.T) {
	type members = map[string]*peerpb.TermResponse
	current, previous, older := &peerpb.TermResponse{FeatureLevel: fsm.MaxLevel}, &peerpb.TermResponse{FeatureLevel: fsm.MinLevel}, &peerpb.TermResponse{FeatureLevel: fsm.MinLevel - 1}
	currentHolds := &peerpb.TermResponse{FeatureLevel: fsm.MaxLevel, HoldNanos: 1}
	previousHolds := &peerpb.TermResponse{FeatureLevel: fsm.MinLevel, HoldNanos: 1}
	for name, test := range map[string]struct {
		isNew   bool
		members members
		level   uint32
		older   []string
	}{
		"new, and nobody responds":       {true, nil, fsm.MaxLevel, nil},
		"new, with a hold":               {true, members{"a": currentHolds, "b": current}, fsm.MaxLevel, nil},
		"new, with the previous release": {true, members{"a": previousHolds, "b": current}, fsm.MinLevel, nil},
		"new, with an older release":     {true, members{"a": older, "b": current}, 0, []string{"a"}},
		"old, and nobody responds":       {false, nil, fsm.MinLevel, nil},
		"old, and all are upgraded":      {false, members{"a": currentHolds, "b": current}, fsm.MinLevel, nil},
		"old, with the previous release": {false, members{"a": previous}, fsm.MinLevel, nil},
		"old, and held":                  {false, members{"a": previousHolds, "b": previous}, 0, []string{"a"}},
		"old, with older releases":       {false, members{"b": older, "a": older, "c": current}, 0, []string{"a", "b"}},
	} {
		level, got := chooseFirstLevel(test.isNew, test.members)
		if !slices.Equal(got, test.older) || len(got) == 0 && level != test.level {
			t.Errorf("%s: level %d and %q, want %d and %q", name, level, got, test.level, test.older)
		}
	}
}

// Claim: an older member that only gossip hears keeps a leader from raising the level. An answer counts
// before gossip, and a node that is no member does not count.
func TestAddLateMembers(t *testing.T) {
	answers := map[string]*peerpb.TermResponse{"upgraded": {FeatureLevel: fsm.MaxLevel}}
	gossiped := map[string]uint32{"upgraded": fsm.MinLevel - 1, "older": fsm.MinLevel - 1, "previous": fsm.MinLevel, "stranger": fsm.MinLevel - 1}
	addLateMembers(answers, []string{"upgraded", "older", "previous", "down"}, gossiped)
	if _, older := chooseFirstLevel(false, answers); !slices.Equal(older, []string{"older", "previous"}) {
		t.Errorf("the leader waits for %q", older)
	}
}

// Claim: the whole log decides whether a directory is below the floor, however little of it is applied.
func TestEndsBelowFloor(t *testing.T) {
	entry := func(commands ...fsm.Command) fsm.Entry {
		var encoded [][]byte
		for _, c := range commands {
			encoded = append(encoded, fsm.AppendCommand(nil, c))
		}
		return fsm.Entry{Kind: fsm.EntryCommand, Data: fsm.AppendBatch(nil, fsm.BatchID{}, 1, encoded)}
	}
	id := [16]byte{1}
	members, start := fsm.Entry{Kind: fsm.EntryConfiguration}, &fsm.LeaderStart{Term: 2, Node: "a", ClusterID: id, Generation: 1}
	empty, old := fsm.Info{Level: 1}, fsm.Info{ClusterID: id, Level: fsm.MinLevel - 1}
	for name, test := range map[string]struct {
		state fsm.Info
		log   []fsm.Entry
		want  bool
	}{
		"an empty directory":          {empty, nil, false},
		"before the first election":   {empty, []fsm.Entry{members}, false},
		"a new cluster, unapplied":    {empty, []fsm.Entry{members, entry(start, &fsm.RaiseLevel{Level: fsm.MaxLevel})}, false},
		"previous release, unapplied": {empty, []fsm.Entry{members, entry(start), entry(&fsm.RaiseLevel{Level: fsm.MinLevel})}, false},
		"older release, unapplied":    {empty, []fsm.Entry{members, entry(start), entry(&fsm.RaiseLevel{Level: fsm.MinLevel - 1})}, true},
		"older release, applied":      {old, nil, true},
		"an unapplied raise":          {old, []fsm.Entry{entry(&fsm.RaiseLevel{Level: fsm.MinLevel})}, false},
		"at the floor":                {fsm.Info{ClusterID: id, Level: fsm.MinLevel}, []fsm.Entry{entry(start)}, false},
	} {
		if got := endsBelowFloor(test.state, slices.Values(test.log)); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// Claim: clients and nodes agree on the floor.
func TestFloor_OfClients(t *testing.T) {
	if wire.OldestLevel != fsm.MinLevel {
		t.Errorf("wire.OldestLevel is %d, and fsm.MinLevel is %d; raise both, and wire.OldestRelease", wire.OldestLevel, fsm.MinLevel)
	}
}
