// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/policy"
)

// Conditions begin and end at their documented thresholds, and missing information raises no
// condition.
func TestConditions_AtTheirBounds(t *testing.T) {
	const day = 24 * time.Hour
	ending := func(in time.Duration) func(*Snapshot) {
		return func(s *Snapshot) {
			s.Certificate = condition.Lifetime{Begins: time.Now().Add(-time.Hour), Ends: time.Now().Add(in)}
		}
	}
	for name, test := range map[string]struct {
		look func(*Snapshot) []condition.Finding
		hurt func(*Snapshot)
		want string // part of the expected finding, or "" if none is expected
	}{
		"no certificate":                    {certificateEnds, func(*Snapshot) {}, ""},
		"a certificate for a month":         {certificateEnds, ending(30 * day), ""},
		"a new certificate for a day":       {certificateEnds, ending(day), ""},
		"a certificate in its last minutes": {certificateEnds, ending(5 * time.Minute), "before that"},
		"a certificate that has ended":      {certificateEnds, ending(-time.Minute), "clients refuse it"},
		"a disk of which nothing is known":  {diskLow, func(s *Snapshot) { s.FreeBytes, s.MinFreeBytes = 0, 0 }, ""},
		"a disk that wrote nothing of late": {diskSlow, func(s *Snapshot) { s.Disk = consensus.Disk{} }, ""},
		"a disk that is always a bit slow":  {diskSlow, func(s *Snapshot) { s.Disk.Append = slowAppend }, "its disk is slow"},
		"a member that is a second ahead":   {clocksApart, func(s *Snapshot) { s.Members[0].Last.Wall += int64(maxClockSkew) }, ""},
		"a member that gossip suspects":     {gossipBlocked, func(s *Snapshot) { s.Members[0].Liveness = policy.Suspect }, ""},
		"a member with blocked UDP":         {gossipBlocked, func(s *Snapshot) { s.Members[0].PacketSilence = time.Minute }, "open its gossip port"},
		"a silent member that holds an upgrade": {memberSilent, func(s *Snapshot) {
			s.Members[0].Responsive = false
			s.Upgrade = &Upgrade{Level: 8, Supported: 9}
		}, `run "hawser cluster remove n2`},
		"a member that has told no version":  {versionsDiffer, func(s *Snapshot) { s.Members[0].Version, s.Members[0].VersionKnown = "", false }, ""},
		"a cluster of one":                   {noVoterToSpare, func(s *Snapshot) { s.Voters, s.Members = 1, nil }, ""},
		"a silent standby beside all voters": {noVoterToSpare, func(s *Snapshot) { s.Members = append(s.Members, Member{}) }, ""},
		"a standby beside all voters":        {standbyStuck, func(s *Snapshot) { s.Members = append(s.Members, Member{Responsive: true}) }, ""},
	} {
		s := HealthySnapshot()
		test.hurt(s)
		found := test.look(s)
		if test.want == "" {
			if len(found) > 0 && !found[0].Stale {
				t.Errorf("%s: found %q", name, found[0].Text)
			}
			continue
		}
		if len(found) != 1 || !strings.Contains(found[0].Text, test.want) {
			t.Errorf("%s: found %v, want one with %q", name, found, test.want)
		}
	}
}

// Claim: when clocks or secrets differ, the findings name the members that differ from the
// majority, regardless of which node leads or checks.
func TestConditions_BlameTheMinority(t *testing.T) {
	cutOff := func(s *Snapshot) { s.Leads, s.Leader, s.SecretRefusedBy = false, "", []string{"n2", "n3"} }
	clocks := func(n2, n3 time.Duration) func(*Snapshot) {
		return func(s *Snapshot) {
			s.Members[0].Last.Wall += int64(n2)
			s.Members[1].Last.Wall += int64(n3)
		}
	}
	for name, test := range map[string]struct {
		look func(*Snapshot) []condition.Finding
		hurt func(*Snapshot)
		want []string
	}{
		"the leader's clock":       {clocksApart, clocks(-time.Hour, -time.Hour), []string{"n1: its clock is 1h0m0s ahead of the clocks of n2 and n3"}},
		"the own secret":           {secretsDiffer, cutOff, []string{"n1: its cluster secret differs from that of n2, n3"}},
		"another's secret":         {secretsDiffer, func(s *Snapshot) { s.SecretRefusedBy = []string{"n3"} }, []string{"n3: its cluster secret differs from that of n1"}},
		"no recovery for a secret": {LeaderMissing, cutOff, []string{"n1: it knows no leader: it takes no writes, and only stale reads. Its cluster secret"}},
		"a follower's clock":       {clocksApart, clocks(time.Hour, 0), []string{"n2: its clock is 1h0m0s ahead of the clocks of n1 and n3"}},
		"three different clocks":   {clocksApart, clocks(time.Hour, -time.Hour), []string{"n2: has a clock that differs", "n3: has a clock that differs"}},
		"one clock against one": {clocksApart, func(s *Snapshot) {
			clocks(time.Hour, time.Hour)(s)
			s.Members[1].Responsive = false
		}, []string{"n2: has a clock that differs"}},
	} {
		s := HealthySnapshot()
		test.hurt(s)
		found := test.look(s)
		if !slices.EqualFunc(found, test.want, func(f condition.Finding, want string) bool { return strings.HasPrefix(f.String(), want) }) {
			t.Errorf("%s: found %q, want %q", name, fmt.Sprint(found), test.want)
		}
	}
}

// The advice for a node without a leader names the missing voters and mentions changed addresses.
// It suggests a recovery only if the quorum is lost.
func TestWithoutLeader(t *testing.T) {
	for name, test := range map[string]struct {
		voters       int
		missed, join []string
		want, not    string
	}{
		"all are there":  {3, nil, []string{"a:1"}, "finds all 3 voters", "--join"},
		"one of three":   {3, []string{"n2 (last at a:2)"}, nil, "misses n2 (last at a:2). Start them", "cluster recover"},
		"two of three":   {3, []string{"n2", "n3"}, nil, "hawser cluster recover DIR", "nor are they"},
		"two have moved": {3, []string{"n2", "n3"}, []string{"a:1", "a:2"}, "nor are they at a:1, a:2, which --join names", "all 3"},
	} {
		if text := withoutLeader(test.voters, test.missed, test.join); !strings.Contains(text, test.want) || strings.Contains(text, test.not) {
			t.Errorf("%s: %q", name, text)
		}
	}
}

// One slow clock, even the leader's, does not make the cluster's time appear ahead. In a cluster
// with a single voter it does.
func TestTimeAhead_FollowsTheMajority(t *testing.T) {
	for name, test := range map[string]struct {
		hurt func(*Snapshot)
		want int
	}{
		"the leader": {func(s *Snapshot) { s.TimeAhead = time.Hour }, 0},
		"a follower": {func(s *Snapshot) { s.Members[0].Last.Wall -= int64(time.Hour) }, 0},
		"both":       {func(s *Snapshot) { s.TimeAhead, s.Members[0].Last.Wall = time.Hour, 1 }, 1},
		"a standby":  {func(s *Snapshot) { s.TimeAhead, s.Members[0].Last.Wall, s.Members[0].Voter = time.Hour, 1, false }, 0},
		"alone":      {func(s *Snapshot) { s.TimeAhead, s.Voters, s.Members = time.Hour, 1, nil }, 1},
	} {
		s := HealthySnapshot()
		s.Now = time.Now()
		if test.hurt(s); len(timeAhead(s)) != test.want {
			t.Errorf("%s: %v", name, timeAhead(s))
		}
	}
}

// HealthySnapshot returns the snapshot of a leader of three nodes without any condition.
func HealthySnapshot() *Snapshot {
	now := time.Now()
	other := func(id string) Member {
		return Member{
			ID: id, Voter: true, Responsive: true, Last: membership.Follower{Contact: now, Wall: now.UnixNano()},
			Liveness: policy.Alive, Version: "1", VersionKnown: true,
		}
	}
	return &Snapshot{
		Node: "n1", Version: "1", Leads: true, Leader: "n1", Voters: 3, Wanted: 3, Members: []Member{other("n2"), other("n3")},
		Disk: consensus.Disk{Append: time.Millisecond, Slowest: time.Millisecond}, FreeBytes: 5 << 30, MinFreeBytes: 2 << 30,
		MaxClients: 100,
	}
}

// MemberBehind is the rule of the condition member-behind.
var MemberBehind = memberBehind
