// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// Claim: the level rises by itself only if every member answers, knows it and holds nothing. The
// operator's command passes over holds, and over nothing else.
func TestUpgrade_Due(t *testing.T) {
	const old = fsm.MaxLevel - 1
	for name, test := range map[string]struct {
		change  func(*upgrade)
		due     uint32
		refusal error
		isHeld  bool
	}{
		"all are new":           {func(u *upgrade) { u.add("n2", fsm.MaxLevel, 0) }, fsm.MaxLevel, nil, false},
		"one holds":             {func(u *upgrade) { u.add("n2", fsm.MaxLevel, time.Second) }, old, nil, true},
		"one is old":            {func(u *upgrade) { u.add("n2", old, 0) }, old, hawser.ErrRefused, false},
		"one holds, one is old": {func(u *upgrade) { u.add("n2", fsm.MaxLevel, HoldUntilFinished); u.add("n3", old, 0) }, old, hawser.ErrRefused, false},
		"one is silent":         {func(u *upgrade) { u.silent = []string{"n2"} }, old, hawser.ErrUnavailable, false},
	} {
		u := &upgrade{level: old, known: fsm.MaxLevel}
		u.add("n1", fsm.MaxLevel, 0)
		test.change(u)
		if held := upgradeHeld(&sight{upgrade: u}); u.due() != test.due || !errors.Is(u.checkUpgraded(), test.refusal) || (held != nil) != test.isHeld {
			t.Errorf("%s: level %d is due, the command gets %v, the status has %v", name, u.due(), u.checkUpgraded(), held)
		}
	}
}

// Claim: the id of a cluster tells whether it is new, so that a leader which has just joined keeps the hold too.
func TestUpgrade_ReleaseIfNew(t *testing.T) {
	testutil.Medium(t)
	for _, test := range []struct {
		founder, name string
		level, due    uint32
	}{{"4d792ae", "n3", 1, 1}, {"bc06c10a", "n1", 1, fsm.MaxLevel}, {"bc06c10a", "n1", 2, 2}, {"8fa9f673", "n1", 1, fsm.MaxLevel}, {"8fa9f673", "n1", 3, 3}} {
		state, _, err := membership.InspectDirectory(compat.Data(t, test.founder), test.name)
		if err != nil {
			t.Fatal(err)
		}
		u := &upgrade{level: test.level, known: fsm.MaxLevel}
		u.add("n1", fsm.MaxLevel, HoldUntilFinished)
		if u.releaseIfNew(state.ClusterID); u.due() != test.due {
			t.Errorf("%+v: level %d is due", test, u.due())
		}
	}
}

// Claim: a hold counts from the start of its node, and a manual one never ends.
func TestNode_HoldLeft(t *testing.T) {
	for hold, want := range map[time.Duration]time.Duration{0: 0, 4 * time.Hour: 0, 8 * time.Hour: 3 * time.Hour, HoldUntilFinished: HoldUntilFinished} {
		n := &Node{cfg: Config{HoldUpgrade: hold}, started: time.Now().Add(-5 * time.Hour)}
		if got := n.holdLeft(); got.Round(time.Hour) != want.Round(time.Hour) {
			t.Errorf("a hold of %v has %v left after 5h", hold, got)
		}
	}
}
