// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"errors"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// Claim: the feature level rises automatically only if every member responds, supports the level
// and has no upgrade hold. The finish-upgrade command overrides the holds, but not the other two
// requirements.
func TestUpgrade_Due(t *testing.T) {
	const old = fsm.MaxLevel - 1
	for name, test := range map[string]struct {
		change  func(*Upgrade)
		due     uint32
		refusal error
		isHeld  bool
	}{
		"all are new":           {func(u *Upgrade) { u.Add("n2", fsm.MaxLevel, 0) }, fsm.MaxLevel, nil, false},
		"one holds":             {func(u *Upgrade) { u.Add("n2", fsm.MaxLevel, time.Second) }, old, nil, true},
		"one is old":            {func(u *Upgrade) { u.Add("n2", old, 0) }, old, hawser.ErrRefused, false},
		"one holds, one is old": {func(u *Upgrade) { u.Add("n2", fsm.MaxLevel, HoldUntilFinished); u.Add("n3", old, 0) }, old, hawser.ErrRefused, false},
		"one is silent":         {func(u *Upgrade) { u.Silent = []string{"n2"} }, old, hawser.ErrUnavailable, false},
	} {
		u := &Upgrade{Level: old, Supported: fsm.MaxLevel}
		u.Add("n1", fsm.MaxLevel, 0)
		test.change(u)
		if held := upgradeHeld(&Snapshot{Upgrade: u}); u.Due() != test.due || !errors.Is(u.CheckUpgraded(), test.refusal) || (held != nil) != test.isHeld {
			t.Errorf("%s: level %d is due, the command gets %v, the status has %v", name, u.Due(), u.CheckUpgraded(), held)
		}
	}
}

// Claim: the level counts as rising while only time or a silent member keeps it down. A restore waits
// in that case, and must not wait for an operator's upgrade.
func TestUpgrade_IsRising(t *testing.T) {
	const old = fsm.MaxLevel - 1
	for name, test := range map[string]struct {
		u    Upgrade
		want bool
	}{
		"all are new":   {Upgrade{Level: old, Supported: fsm.MaxLevel}, true},
		"one is silent": {Upgrade{Level: old, Supported: fsm.MaxLevel, Silent: []string{"n2"}}, true},
		"one holds":     {Upgrade{Level: old, Supported: fsm.MaxLevel, holders: []string{"n2"}}, false},
		"one is old":    {Upgrade{Level: old, Supported: old}, false},
	} {
		if got := test.u.IsRising(); got != test.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// Claim: only a newly bootstrapped cluster ignores upgrade holds. The decision depends on the
// cluster's ID, so a leader that has only just joined an old cluster still respects the holds.
func TestUpgrade_ReleaseIfNew(t *testing.T) {
	testutil.Medium(t)
	for _, test := range []struct {
		founder, name string
		level, due    uint32
	}{
		{"4d792ae", "n3", 1, 1},
		{"bc06c10a", "n1", 1, fsm.MaxLevel},
		{"bc06c10a", "n1", 2, 2},
		{"8fa9f673", "n1", 1, fsm.MaxLevel},
		{"8fa9f673", "n1", 3, 3},
		{"3e359e39", "n1", 4, 4},
		{"0c0f2053", "n1", 5, 5},
		{"aa4609b9", "n1", 6, 6},
		{"0f5879d2", "n1", 7, 7},
		{"0a433c7d", "n1", 8, 8},
		{"4852edbd", "n1", 9, 9},
		{"f45d2738", "n1", 10, 10},
	} {
		state, _, err := datadir.Inspect(compat.Data(t, test.founder), test.name)
		if err != nil {
			t.Fatal(err)
		}
		u := &Upgrade{Level: test.level, Supported: fsm.MaxLevel}
		u.Add("n1", fsm.MaxLevel, HoldUntilFinished)
		if u.ReleaseIfNew(state.ClusterID); u.Due() != test.due {
			t.Errorf("%+v: level %d is due", test, u.Due())
		}
	}
}
