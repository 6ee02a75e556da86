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

// Claim: clients and nodes agree on the floor.
func TestFloor_OfClients(t *testing.T) {
	if wire.OldestLevel != fsm.MinLevel {
		t.Errorf("wire.OldestLevel is %d, and fsm.MinLevel is %d; raise both, and wire.OldestRelease", wire.OldestLevel, fsm.MinLevel)
	}
}
