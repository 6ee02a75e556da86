// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"math/bits"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/internal/testutil"
)

// zoned is like input, with one letter per node for its zone. '-' is no zone, and a capital letter marks
// a node with --never-vote.
func zoned(zones string, short ...string) Input {
	in := input(3, short...)
	in.UnchangedFor = time.Hour
	for i, letter := range strings.Split(zones, "") {
		zone := strings.ToLower(letter)
		in.Nodes[i].Placement = Placement{Zone: strings.Trim(zone, "-"), NeverVote: zone != letter}
	}
	return in
}

func TestDecide_Zones(t *testing.T) {
	recent := zoned("abca", "n1", "n2", "n3", "n4")
	recent.UnchangedFor = 29 * time.Second
	shrunk := func(ago time.Duration, in Input) Input {
		in.HasShrunk = true
		in.UnchangedFor = ago
		return in
	}
	wanting := func(voters int, in Input) Input {
		in.Wanted = voters
		return in
	}
	for name, tt := range map[string]struct {
		in   Input
		want string
	}{
		"the empty zone precedes the lag":    {zoned("abcac", "n1", "n2", "n3:dead", "n4:standby", "n5:standby behind"), "promote n5"},
		"unless a standby has no zone":       {zoned("abc-c", "n1", "n2", "n3:dead", "n4:standby", "n5:standby behind"), "promote n4"},
		"a dead voter needs no zone":         {zoned("ab-ac", "n1", "n2", "n3:dead", "n4:standby", "n5:standby behind"), "promote n5"},
		"a successor comes first":            {zoned("abcca", "n1", "n2", "n3-old:dead", "n4:standby", "n3-new:standby"), "promote n3-new"},
		"a crowded zone as the last resort":  {zoned("abcaC", "n1", "n2", "n3:dead", "n4:standby", "n5:standby"), "promote n4"},
		"never-vote without other zones":     {zoned("---D", "n1", "n2", "n3:dead", "n4:standby"), "none"},
		"a swap begins":                      {zoned("abac", "n1", "n2", "n3", "n4:standby"), "promote n4"},
		"but not during a reboot":            {zoned("abac", "n1", "n2:rebooting", "n3", "n4:standby"), "none"},
		"nor without a gain":                 {zoned("abab", "n1", "n2", "n3", "n4:standby"), "none"},
		"nor if a voter has no zone":         {zoned("a-ac", "n1", "n2", "n3", "n4:standby"), "none"},
		"a swap ends":                        {zoned("abac", "n1", "n2", "n3", "n4"), "demote n3"},
		"but not while a voter reboots":      {zoned("abac", "n1", "n2:rebooting", "n3", "n4"), "none"},
		"an operator has time for a fifth":   {recent, "none"},
		"a wrongly promoted node is demoted": {zoned("aBbc", "n1", "n2", "n3", "n4"), "demote n2"},

		"a removed fifth voter is replaced":  {shrunk(time.Hour, zoned("abcab", "n1", "n2", "n3", "n4", "n5:standby")), "promote n5"},
		"or its place stays vacant":          {shrunk(time.Hour, zoned("abca", "n1", "n2", "n3", "n4")), "none"},
		"an operator has time to remove two": {shrunk(time.Second, zoned("abcab", "n1", "n2", "n3", "n4", "n5:standby")), "none"},
		"and three voters then remain":       {shrunk(time.Hour, zoned("abcab", "n1", "n2", "n3", "n4:standby", "n5:standby")), "none"},
		"without zones, four voters remain":  {shrunk(time.Hour, zoned("-----", "n1", "n2", "n3", "n4", "n5:standby")), "none"},

		"a swap among four shrinks first": {wanting(4, zoned("abcad", "n1", "n2", "n3", "n4", "n5:standby")), "demote n4"},
		"and ends with four":              {wanting(4, zoned("abcad", "n1", "n2", "n3", "n4:standby", "n5:standby")), "promote n5"},
		"two voters never swap":           {wanting(2, zoned("aab", "n1", "n2", "n3:standby")), "none"},
	} {
		got := Decide(tt.in)
		if what := strings.TrimSpace(got.Kind.String() + " " + got.Node); what != tt.want {
			t.Errorf("%s: got %q, want %q; notes %q", name, what, tt.want, got.Notes)
		}
	}
}

// layout is a small cluster whose leader is its first node. Bit i of voters and of dead is node i.
type layout struct {
	zones        string
	wanted       int
	voters, dead uint
}

func (l layout) input() Input {
	var short []string
	for i := range l.zones {
		node := fmt.Sprintf("n%d:", i)
		if l.voters>>i&1 == 0 {
			node += " standby"
		}
		if l.dead>>i&1 == 1 {
			node += " dead"
		}
		short = append(short, node)
	}
	in := zoned(l.zones, short...)
	in.Wanted = l.wanted
	return in
}

// hasQuorum reports whether a majority of the voters lives outside the given zone.
func (l layout) hasQuorum(lost rune) bool {
	live := 0
	for i, zone := range l.zones {
		if (l.voters&^l.dead)>>i&1 == 1 && zone != lost {
			live++
		}
	}
	return live >= quorum(bits.OnesCount(l.voters))
}

func (l layout) survivesAnyZone() bool {
	return l.hasQuorum('a') && l.hasQuorum('b') && l.hasQuorum('c')
}

// couldSurvive reports whether some choice of healthy voters survives the loss of any zone.
func (l layout) couldSurvive() bool {
	for l.voters = range uint(1) << len(l.zones) {
		if bits.OnesCount(l.voters) == l.wanted && l.voters&l.dead == 0 && l.survivesAnyZone() {
			return true
		}
	}
	return false
}

func (l layout) checkConvergence(t *testing.T) {
	t.Helper()
	start := l
	for range 7 {
		action := Decide(l.input())
		if action.Kind == None {
			if l.couldSurvive() && !l.survivesAnyZone() {
				t.Fatalf("%+v ends as %+v, which does not survive the loss of a zone", start, l)
			}
			return
		}
		l.voters ^= 1 << (action.Node[1] - '0')
		if extra := bits.OnesCount(l.voters) - l.wanted; extra < 0 || extra > 1 {
			t.Fatalf("%+v reaches %+v, with %d voters too many", start, l, extra)
		}
		if l.voters&1 == 0 || !l.hasQuorum(0) {
			t.Fatalf("%+v loses its leader or its quorum by %+v", start, action)
		}
	}
	t.Fatalf("%+v keeps changing", start)
}

// Claim: the voters end in a placement that survives the loss of any zone if one exists, and no change
// loses the quorum. Method: start from every state of four to six nodes in three zones, also in the middle
// of a swap. The rules keep no state, so this covers any failures and elections between two changes.
func TestDecide_ZonesConverge(t *testing.T) {
	testutil.Medium(t)
	all := []string{"a"}
	for size := 2; size <= 6; size++ {
		var longer []string
		for _, zones := range all {
			longer = append(longer, zones+"a", zones+"b", zones+"c")
		}
		all = longer
		for _, zones := range all {
			for voters := 3; voters <= size; voters++ {
				for dead := uint(0); dead < 1<<size; dead += 2 {
					if l := (layout{zones, floorOdd(voters), 1<<voters - 1, dead}); l.hasQuorum(0) {
						l.checkConvergence(t)
					}
				}
			}
		}
	}
}

func TestCriticalZone(t *testing.T) {
	for zones, want := range map[string]string{"a": "", "a,b": "", "a,b,c": "", "b,a,b": "b", ",,a": "", "a,a,b,c": "a", "a,a,b,b,c": ""} {
		if got, _ := CriticalZone(strings.Split(zones, ",")); got != want {
			t.Errorf("CriticalZone(%s) = %q, want %q", zones, got, want)
		}
	}
}

// Claim: a dead standby is removed by time only without zones and without --never-vote. It is also removed
// if it has returned under a new id, or at the limit of members.
func TestDecide_KeepsDeadStandbys(t *testing.T) {
	full := func(in Input) Input {
		for len(in.Nodes) < datadir.MaxMembers {
			id := fmt.Sprint("x", len(in.Nodes))
			in.Nodes = append(in.Nodes, Node{ID: id, Name: id, Gossip: Alive, NeverVote: true})
		}
		return in
	}
	for name, test := range map[string]struct {
		in      Input
		removed string
	}{
		"zones":                       {zoned("abac", "n1", "n2", "n3", "n4:standby long-dead"), ""},
		"a new leader":                {zoned("aba-", "n1", "n2", "n3", "n4:standby long-dead"), ""},
		"a dead voter's unknown zone": {zoned("ab--", "n1", "n2", "n3:long-dead", "n4:standby long-dead"), ""},
		"a live standby without zone": {zoned("abc-c", "n1", "n2", "n3", "n4:standby", "n5:standby long-dead"), ""},
		"a voter without zone":        {zoned("ab-c", "n1", "n2", "n3", "n4:standby long-dead"), "n4"},
		"never votes":                 {zoned("---F", "n1", "n2", "n3", "n4:standby long-dead"), ""},
		"beside one that never votes": {zoned("---F-", "n1", "n2", "n3", "n4:standby long-dead", "n5:standby long-dead"), "n5"},
		"a new id":                    {zoned("abcccc", "n1", "n2", "n3", "n5:standby long-dead", "n4-old:standby dead", "n4-new:standby"), "n4-old"},
		"the limit":                   {full(zoned("abccc", "n1", "n2", "n3", "n4:standby dead", "n5:standby long-dead")), "n5"},
		"the limit, and never votes":  {full(zoned("---F", "n1", "n2", "n3", "n4:standby long-dead")), "n4"},
		"the limit, and a reboot":     {full(zoned("abcc", "n1", "n2", "n3", "n4:standby dead")), ""},
		"the limit within the hour":   {full(zoned("----", "n1", "n2", "n3", "n4:standby dead")), ""},
	} {
		got := Decide(test.in)
		if got.Node != test.removed {
			t.Errorf("%s: decided %s %q, want the removal of %q", name, got.Kind, got.Node, test.removed)
		}
		if test.removed != "" && got.Kind != Remove {
			t.Errorf("%s: decided %s, want remove", name, got.Kind)
		}
	}
}
