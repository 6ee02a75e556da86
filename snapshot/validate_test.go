// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
)

// An intact archive with a name that a cluster would reject fails verification, and the report
// names the agent.
func TestVerify_Names(t *testing.T) {
	state := []byte("a state")
	ref := hawser.VersionRef{Agent: id("../x"), Number: 1}
	for name, test := range map[string]struct {
		change func(*Policy, *Agent, *Version)
		bad    uint64
	}{
		"../../x":          {func(_ *Policy, a *Agent, _ *Version) { a.ID = id("../../x") }, 1},
		"e\u0301":          {func(_ *Policy, a *Agent, _ *Version) { a.ID = id("e\u0301") }, 1},
		"Default":          {func(_ *Policy, a *Agent, _ *Version) { a.ID.Namespace = "Default" }, 1},
		"../x":             {func(_ *Policy, _ *Agent, v *Version) { v.DerivedFrom = []hawser.VersionRef{ref} }, 0},
		"a//b":             {func(p *Policy, _ *Agent, _ *Version) { p.Prefix = "a//b" }, 0},
		"nothing is wrong": {func(*Policy, *Agent, *Version) {}, 0},
		"nothing is wrong in Unicode 15": {func(p *Policy, a *Agent, _ *Version) {
			p.Prefix = "\U00016d63\U00016d67" // Unicode 16 composes these vowels
			a.ID = id(p.Prefix + "/\U00016d69")
		}, 0},
	} {
		s := &sample{states: map[hawser.VersionRef][]byte{}}
		policy := &Policy{hawser.Policy{Namespace: "default", Retention: hawser.Retention{KeepLast: 1}}}
		s.add(policy)
		agent := s.agent("a", 1)
		s.run(Segment{ID: 1}, nil, 0, state)
		test.change(policy, agent, s.version(agent, 1, state, 1, 0))
		report := verify(t, open(t, pack(t, s.items)))
		switch {
		case strings.HasPrefix(name, "nothing is wrong"):
			if !report.OK() {
				t.Error(report.Err())
			}
		case report.OK() || report.BadVersions != test.bad || !strings.Contains(report.Err().Error(), name):
			t.Errorf("%s: %d bad versions, %v", name, report.BadVersions, report.Err())
		}
	}
}
