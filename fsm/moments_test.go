// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/testutil"
)

// moments returns the results of a query, each formatted as "kind about instance other count" with
// empty fields omitted.
func (d *driver) moments(q audit.MomentQuery) (found []string) {
	d.tb.Helper()
	d.view(func(v *View) {
		log, err := audit.Of(v.Snap)
		if err != nil {
			d.tb.Fatal(err)
		}
		for more := true; more; {
			var moments []*audit.Moment
			if moments, q.After, more, err = log.Moments(q, 2+len(found)); err != nil {
				d.tb.Fatal(err)
			}
			for _, m := range moments {
				text := fmt.Sprint(m.Kind, " ", m.Node, m.Agent.Name, " ", m.Instance, " ", m.Other)
				if m.Count > 0 {
					text += fmt.Sprint(" ", m.Count)
				}
				if m.Since > 0 {
					text += " after " + time.Duration(m.Time-m.Since).String()
				}
				found = append(found, strings.Join(strings.Fields(text), " "))
			}
		}
	})
	return found
}

// auditMeta returns the audit log's metadata record, which changes with every entry.
func (d *driver) auditMeta() (book string) {
	d.tb.Helper()
	d.view(func(v *View) {
		value, _, err := v.Snap.Get([]byte("mtrail"))
		if err != nil {
			d.tb.Fatal(err)
		}
		book = string(value)
	})
	return book
}

// Claim: the cluster history records which instance lost an agent, how long the agent had no owner,
// and which instance took over. It also records and counts fenced writes. Normal releases and saves
// add no entries. Replicas store the same history regardless of batching.
func TestMoments_OfAgents(t *testing.T) {
	id := inDefault("crew/a")
	resource := claim.Of(id)
	lease := func(n byte) hawser.LeaseID { return hawser.LeaseID{n} }
	open := func(n byte) Command {
		return &claim.OpenLease{Lease: lease(n), Instance: fmt.Sprint("i-", n), TTL: 10 * time.Second}
	}
	acquire := func(n byte) Command { return &claim.Acquire{Resource: resource, Lease: lease(n)} }
	save := func(nonce byte, seen uint64, by byte, fence uint64) Command {
		return &history.Save{
			Agent: id, Request: history.Request{Nonce: hawser.Nonce{nonce}, Seen: seen}, Instance: fmt.Sprint("i-", by), Fence: fence, Content: sampleSave.Content,
		}
	}
	second := int64(time.Second)
	steps := []struct {
		wait     int64
		commands []Command
		told     []string
	}{
		{1000 * second, []Command{&LeaderStart{Term: 1, Node: "n1", ClusterID: [16]byte{1}, Generation: 7}, &RaiseLevel{Level: table.Level2}}, []string{"LEVEL_RAISED"}},
		{second, []Command{open(1), open(2), open(3), acquire(1), save(1, 0, 1, hawser.NewToken(7, 1))}, nil},
		{second, []Command{&claim.Release{Resource: resource, Lease: lease(1)}, acquire(1)}, nil},
		{second, []Command{acquire(2)}, nil}, // lease 2 only joins the queue, which adds nothing to the cluster history
		{20 * second, []Command{&claim.EndLease{Lease: lease(1), Term: 1}}, []string{"CLAIM_LOST crew/a i-1 i-2 after 10s"}},
		{second, []Command{save(2, 1, 1, hawser.NewToken(7, 3)), save(3, 1, 1, hawser.NewToken(7, 3))}, []string{"WRITE_REFUSED crew/a i-1 i-2 2"}},
		{second, []Command{save(4, 1, 2, hawser.NewToken(7, 5))}, nil},
		{second, []Command{&LeaderStart{Term: 2, Node: "n2", ClusterID: [16]byte{1}, Generation: 7, Reason: "n1 is gone"}}, []string{"LEADER_ELECTED n2 n1"}},
		{second, []Command{&claim.EndLease{Lease: lease(2), Term: 2}}, []string{"CLAIM_LOST crew/a i-2 after 10s"}},
		{5 * second, []Command{acquire(3)}, []string{"TAKEN_OVER crew/a i-3 i-2 after 5s"}},
		{second, []Command{&claim.SetHealth{Term: 2, Changes: []claim.HealthChange{{Agent: id, Token: hawser.NewToken(7, 7), State: hawser.HealthHealthy}}}}, nil},
		{second, []Command{&claim.SetHealth{Term: 2, Changes: []claim.HealthChange{{Agent: id, Token: hawser.NewToken(7, 7), State: hawser.HealthUnhealthy, Reason: "no step"}}}}, []string{"UNHEALTHY crew/a i-3"}},
		{3 * second, []Command{&claim.SetHealth{Term: 2, Changes: []claim.HealthChange{{Agent: id, Token: hawser.NewToken(7, 7), State: hawser.HealthHealthy}}}}, []string{"HEALTHY crew/a i-3 i-3 after 3s"}},
		{int64(time.Hour), []Command{save(5, 2, 1, hawser.NewToken(7, 3))}, []string{"WRITE_REFUSED crew/a i-1 i-3 1"}},
	}
	one, many := newDriver(t), newDriver(t)
	var want []string
	var log []Entry
	for i, step := range steps {
		one.now += step.wait
		before := one.auditMeta()
		for _, c := range step.commands {
			one.apply(one.entries(noted{c, nil}))
			log = append(log, Entry{Index: one.index, Term: 1, Kind: EntryCommand, Data: AppendBatch(nil, BatchID{}, one.now, [][]byte{AppendCommand(nil, c)})})
		}
		if want = append(want, step.told...); !slices.Equal(one.moments(audit.MomentQuery{}), want) {
			t.Fatalf("after step %d: %q, want %q", i, one.moments(audit.MomentQuery{}), want)
		}
		if step.told == nil && one.auditMeta() != before {
			t.Errorf("step %d has told nothing, and written something", i)
		}
	}
	many.apply(log)
	a, err := one.m.Digest(t.Context())
	b, err2 := many.m.Digest(t.Context())
	if err != nil || err2 != nil || a != b {
		t.Errorf("digests %s, %s, %v, %v", a, b, err, err2)
	}
	CheckStore(t, one.m)
	for name, test := range map[string]struct {
		q    audit.MomentQuery
		want int
	}{
		"an agent":           {audit.MomentQuery{Agent: id}, 7},
		"below a name":       {audit.MomentQuery{Agent: inDefault("crew/")}, 7},
		"another name":       {audit.MomentQuery{Agent: inDefault("crew")}, 0},
		"somebody else":      {audit.MomentQuery{Sees: func(hawser.AgentID) bool { return false }}, 2},
		"the first minute":   {audit.MomentQuery{Since: 1000 * second, Before: 1060 * second}, 8},
		"after all of these": {audit.MomentQuery{Since: one.now + 1}, 0},
	} {
		if got := one.moments(test.q); len(got) != test.want {
			t.Errorf("%s: %d moments, want %d: %q", name, len(got), test.want, got)
		}
	}
}

// Claim: a flood of agent events in the cluster history evicts only older agent events, never a
// node event such as an election. The history stays within its size limit, and evicted entries
// leave no keys behind.
func TestMoments_AreBounded(t *testing.T) {
	testutil.Long(t)
	d := newDriver(t)
	d.now = int64(time.Hour)
	d.must(&RaiseLevel{Level: table.Level2})
	d.must(&LeaderStart{Term: 1, Node: "n1", ClusterID: [16]byte{1}, Generation: 7})
	id := inDefault(strings.Repeat("long/", 90) + "a")
	long := strings.Repeat("x", table.MaxKeyPart)
	for i := range 90 {
		var commands []Command
		for j := range 100 {
			n := hawser.LeaseID{1, byte(i), byte(j)}
			commands = append(commands, &claim.OpenLease{Lease: n, Instance: long, TTL: time.Second},
				&claim.Acquire{Resource: claim.Of(id), Lease: n}, &claim.EndLease{Lease: n, Term: 1})
		}
		d.results(commands...)
	}
	left := d.moments(audit.MomentQuery{})
	if n := len(left); left[0] != "LEVEL_RAISED" || left[1] != "LEADER_ELECTED n1" || n < 3000 || n > 9000 {
		t.Errorf("%d moments are left, the oldest are %.50q, %.50q", n, left[0], left[1])
	}
	d.now += int64(91 * 24 * time.Hour)
	for more := true; more; {
		more = d.must(&audit.Record{}).More
	}
	if left := d.moments(audit.MomentQuery{}); left != nil {
		t.Errorf("%d moments are too old", len(left))
	}
	d.view(func(v *View) {
		it, err := v.Snap.Iter([]byte("mtrail\x00"), []byte("mtrail\xff"))
		if err != nil {
			t.Fatal(err)
		}
		for it.Next() {
			t.Errorf("%.40q is left", it.Key())
		}
		if err := it.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

// Claim: the machine records each membership change once, although every new leader reports the
// full member list. A Record command can add node events to the cluster history, but not agent
// events, which only the machine creates.
func TestMoments_OfNodes(t *testing.T) {
	d := newDriver(t)
	d.now = int64(time.Hour)
	d.must(&RaiseLevel{Level: table.Level2})
	for _, members := range [][]audit.Member{
		{{Node: "n1", Voter: true}, {Node: "n2", Voter: true}},
		{{Node: "n1", Voter: true}, {Node: "n2", Voter: true}, {Node: "n3"}},
		{{Node: "n1", Voter: true}, {Node: "n2", Voter: true}, {Node: "n3"}},
		{{Node: "n1", Voter: true}, {Node: "n3", Voter: true}},
	} {
		d.must(&audit.Record{Members: members})
	}
	d.must(&audit.Record{Facts: []audit.Fact{{Kind: hawser.MomentConditionBegan, Node: "n1", Name: "disk-slow"}}})
	want := []string{"LEVEL_RAISED", "NODE_JOINED n3", "NODE_PROMOTED n3", "NODE_REMOVED n2", "CONDITION_BEGAN n1"}
	if got := d.moments(audit.MomentQuery{}); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if got := d.moments(audit.MomentQuery{Sees: func(hawser.AgentID) bool { return false }}); !slices.Equal(got, want[:4]) {
		t.Errorf("somebody without rights hears of %q", got)
	}
	for _, bad := range []Command{
		&audit.Record{Facts: []audit.Fact{{Kind: hawser.MomentClaimLost, Agent: inDefault("a")}}},
		&audit.Record{Members: make([]audit.Member, 257)},
	} {
		if res := d.results(bad)[0]; hawser.CodeOf(res.Err) != hawser.CodeInvalid {
			t.Errorf("%T: %v", bad, res.Err)
		}
	}
}

// Claim: the cluster history records a demotion from level 7 on.
func TestMoments_Demotion(t *testing.T) {
	for _, level := range []uint32{table.Level6, table.Level7} {
		d := newDriver(t)
		d.must(&RaiseLevel{Level: level})
		d.must(&audit.Record{Members: []audit.Member{{Node: "n1", Voter: true}}})
		d.must(&audit.Record{Members: []audit.Member{{Node: "n1"}}})
		if got := d.moments(audit.MomentQuery{}); slices.Contains(got, "NODE_DEMOTED n1") != (level == table.Level7) {
			t.Errorf("level %d: %q", level, got)
		}
	}
}
