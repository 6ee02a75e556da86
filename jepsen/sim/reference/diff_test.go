// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package reference

import (
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/snapshot"
)

var first, second = hawser.AgentID{Namespace: "n", Name: "first"}, hawser.AgentID{Namespace: "n", Name: "second"}

// sample returns an item of every type. The second agent is a fork of the first.
func sample() []snapshot.Item {
	return []snapshot.Item{
		&snapshot.Token{ID: [8]byte{1}, SHA256: hawser.Hash{1}, Identity: "i"}, &snapshot.Rule{Identity: "i", Role: 1}, &snapshot.Enforcement{},
		&snapshot.Policy{Namespace: "n"}, &snapshot.Floor{Namespace: "n", Number: 1},
		&snapshot.Agent{ID: first, Head: 5, Live: 5, Versions: 1, Created: 1},
		&snapshot.Segment{ID: 1, Shared: true},
		&snapshot.Content{Segment: 1, Kind: record.Keyframe, Parts: 1}, &snapshot.Part{Data: []byte("keyframe")},
		&snapshot.Version{Number: 5, Segment: 1},
		&snapshot.Agent{ID: second, Head: 2, Live: 2, Versions: 1, Created: 1},
		&snapshot.Segment{ID: 2, Parent: 1, First: 1},
		&snapshot.Content{Segment: 2, Position: 1, Kind: record.Delta, Data: []byte("delta")},
		&snapshot.Version{Number: 2, Segment: 2, Position: 1},
		&snapshot.Message{Agent: second, Number: 3}, &snapshot.Inbox{ID: second, Last: 3},
		&snapshot.Inbox{ID: hawser.AgentID{Namespace: "n"}, Last: 2}, &snapshot.Session{Namespace: "n"},
		&snapshot.Journal{Number: 1}, &snapshot.Effect{Journal: 1, Sequence: 1},
		&snapshot.Journal{Number: 2, Owner: second, Parent: 1, Position: 2}, &snapshot.Effect{Journal: 2, Sequence: 2},
		&snapshot.Effect{Result: []byte("more"), Journal: 2, Sequence: 2, Continues: true},
		&snapshot.Transaction{}, &snapshot.Cut{},
		&snapshot.TxnLogMarker{}, &snapshot.TxnLog{}, &snapshot.TxnRollback{}, &snapshot.Decision{}, &snapshot.StepCommit{Agent: second},
	}
}

// build returns the state of the items, and reports whether they form one.
func build(items []snapshot.Item) (*State, bool) {
	b := newBuilder()
	ok := !slices.ContainsFunc(items, func(item snapshot.Item) bool { return b.add(item) != nil })
	return b.finish(), ok
}

// Claim: Diff notices every missing or additional item, except the first segment, which holds no data.
func TestDiff_NoticesEveryItem(t *testing.T) {
	whole, _ := build(sample())
	if differences := Diff(whole, whole, Tolerance{}); len(differences) > 0 {
		t.Fatal(differences)
	}
	for i, item := range sample() {
		if s, ok := item.(*snapshot.Segment); ok && s.ID == 1 {
			continue
		}
		if part, ok := build(slices.Delete(sample(), i, i+1)); ok && (len(Diff(whole, part, Tolerance{})) == 0 || len(Diff(part, whole, Tolerance{})) == 0) {
			t.Errorf("no difference without item %d, %+v", i, item)
		}
	}
}

// Claim: a copy may lack a purged agent only completely, and only with a raised floor. It may not lack
// another agent, or the data that a fork shares with the purged agent.
func TestDiff_Purges(t *testing.T) {
	const floor, agent, part, version = 4, 5, 8, 9 // indexes of the sample
	for name, tt := range map[string]struct {
		purged hawser.AgentID
		floor  uint64
		omit   []int
		want   string
	}{
		"not yet purged": {first, 1, nil, ""},
		"purged":         {first, 5, []int{version, agent}, ""},
		"low floor":      {first, 4, []int{version, agent}, "the floor of the versions in namespace n is 4 instead of 5"},
		"half purged":    {first, 1, []int{version}, "version 5 of n/first is missing"},
		"shared data":    {first, 5, []int{version, part, agent}, "version 2 of n/second is "},
		"another agent":  {second, 1, []int{version, agent}, "record of n/first is missing"},
	} {
		items := sample()
		items[floor] = &snapshot.Floor{Namespace: "n", Number: tt.floor}
		for _, i := range tt.omit {
			items = slices.Delete(items, i, i+1)
		}
		source, _ := build(sample())
		copied, _ := build(items)
		got := strings.Join(Diff(source, copied, Tolerance{Purged: map[hawser.AgentID]bool{tt.purged: true}}), "\n")
		if !strings.HasPrefix(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

// Claim: an import must log the abort of an undecided transaction, and may add no other entry.
func TestDiff_ImportLogsItsAborts(t *testing.T) {
	pending := snapshot.Transaction{
		ID: hawser.TxnID{Namespace: "n", ID: "t"}, State: hawser.TxnPending, Begun: 1, Deadline: 3, BegunAt: 1, Participants: []snapshot.Participant{{Name: "a"}},
	}
	aborted := pending
	aborted.State, aborted.Decided, aborted.DecidedAt, aborted.Reason = hawser.TxnAborted, 2, 2, "restored"
	aborted.Participants = []snapshot.Participant{{Name: "a", Acknowledged: true}}
	logged := []snapshot.Item{&aborted, &snapshot.TxnLog{Namespace: "n", Keep: 1, MaxBytes: 1}, &snapshot.Decision{Transaction: aborted}}
	for name, tt := range map[string]struct {
		source snapshot.Item
		copied []snapshot.Item
		want   string
	}{
		"logged":         {&pending, logged, ""},
		"not logged":     {&pending, logged[:2], `decision "n/t" 1 is missing`},
		"decided before": {&aborted, logged, `decision "n/t" 1 is not in the source`},
	} {
		source, _ := build([]snapshot.Item{tt.source})
		copied, _ := build(tt.copied)
		got := strings.Join(Diff(source, copied, Tolerance{IsImported: true}), "\n")
		if !strings.HasPrefix(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}
