// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/jepsen/history"
)

// grantTo returns a grant of the epoch number to lease, at revision 10*number.
func grantTo(lease string, number uint64) history.Op {
	op := hold(history.Granted, -1, number)
	op.Value, op.To = lease, "of "+lease
	return op
}

// handOver returns a handover to the instance i, which waited under lease.
func handOver(lease string) history.Op {
	return history.Op{Kind: history.HandOver, Client: 9, To: "i", Lease: lease, Value: "h"}
}

const handed = `handed over to "i": h`

// Claim: a handover must end the claim and grant it to the target if the target is waiting. The
// checker rejects other histories.
func TestFencing_HandedOver(t *testing.T) {
	granted, next, later := at(0, 0, grantTo("k", 1)), at(4, 4, grantTo("l", 3)), at(8, 8, grantTo("l", 5))
	other := at(4, 4, grantTo("m", 3))
	taken, back := at(3, 3, ended(-1, 1, handed)), at(7, 7, ended(-1, 3, "released"))
	ours := at(2, 3, handOver("l"))
	// turn returns an event in which instance i gets the claim at the given second, simply because
	// it is first in the queue. The test cases place this event before, during and after the
	// handover.
	turn := func(second int) history.Op {
		op := at(second, second, grantTo("l", 3))
		op.To = "i"
		return op
	}
	released := at(1, 1, ended(-1, 1, "released"))
	// A call at second 4 saw revision 29, which proves that the grant at revision 30 happened after
	// second 4.
	early := at(4, 4, restore("x", 0))
	early.Revision = 29
	again := at(2, 3, func() history.Op { o := handOver("l"); o.Value = "h2"; return o }())
	elsewhere := at(2, 3, func() history.Op { o := handOver("l"); o.To, o.Value = "j", "h3"; return o }())
	for name, tt := range map[string]struct {
		ops  []history.Op
		want string
	}{
		"to the one that waits":        {[]history.Op{granted, ours, taken, next}, ""},
		"to another, it waits still":   {[]history.Op{granted, ours, taken, other, back, later}, "granted to another"},
		"to another, it waits no more": {[]history.Op{granted, ours, taken, other}, ""},
		"nobody has come yet":          {[]history.Op{granted, ours, taken}, ""},
		"unknown, and done":            {[]history.Op{granted, unknown(ours), taken, next}, ""},
		"unknown, done, to another":    {[]history.Op{granted, unknown(ours), taken, other, back, later}, "granted to another"},
		"unknown, and not done":        {[]history.Op{granted, unknown(ours), at(3, 3, ended(-1, 1, "expired")), other}, ""},
		"refused":                      {[]history.Op{granted, refusal(ours), at(3, 3, ended(-1, 1, "released")), other, back, later}, ""},
		"refused, and done":            {[]history.Op{granted, refusal(ours), taken, next}, "a rejected request ended"},
		"told, and not done":           {[]history.Op{granted, ours, at(3, 3, ended(-1, 1, "released")), next}, "did not end"},
		"somebody else has done it":    {[]history.Op{granted, ours, again, taken, next}, ""},
		"to another instance":          {[]history.Op{granted, ours, elsewhere, taken, next}, "did not end"},
		"it was its turn":              {[]history.Op{granted, ours, released, turn(3)}, ""},
		"it has had its turn":          {[]history.Op{granted, ours, released, turn(1)}, "did not end"},
		"it is its turn afterwards":    {[]history.Op{granted, ours, released, early, turn(5)}, "did not end"},
		"another's turn":               {[]history.Op{granted, ours, released, other}, "did not end"},
		"nobody asked for it":          {[]history.Op{granted, taken, next}, "without a request"},
	} {
		v := Fencing(tt.ops, nil)
		if text := strings.Join(v.Violations, "\n"); v.Checked == 0 || v.Good() != (tt.want == "") || !strings.Contains(text, tt.want) {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

// Claim: an agent accepts a save without a claim only while it is unclaimed, as far as the checker
// can determine without the revision of the unclaim.
func TestFencing_Unclaimed(t *testing.T) {
	unclaim := func(call, end int) history.Op {
		return at(call, end, history.Op{Kind: history.Unclaim, Client: 9, Value: "u"})
	}
	// The agent is owned from revision 10 to 20, and from 30 on.
	owned := []history.Op{at(1, 1, grantTo("k", 1)), at(4, 4, ended(-1, 1, "unclaimed: u")), at(7, 7, grantTo("l", 3))}
	released := slices.Clip(slices.Clone(owned))
	released[1] = at(4, 4, ended(-1, 1, "released"))
	// A call at second 6 saw revision 29, which proves that the grant at revision 30 happened after
	// second 6.
	early := at(6, 6, restore("x", 0))
	early.Revision = 29
	open := at(5, 6, save("z", 0)) // the save has no revision, so the checker takes it from the node's final state
	for name, tt := range map[string]struct {
		ops      []history.Op
		revision uint64
		want     string
	}{
		"while it is open":            {append(owned, unclaim(3, 4), open), 25, ""},
		"before its first owner":      {append(owned, unclaim(3, 4), open), 5, ""},
		"while it is owned":           {append(owned, unclaim(3, 4), open), 15, "the agent had an owner"},
		"owned again":                 {append(owned, unclaim(3, 4), open), 35, "the agent had an owner"},
		"owned again, and released":   {append(owned, unclaim(3, 4), early, open, at(9, 9, ended(-1, 3, "released"))), 45, "was not unclaimed since"},
		"nobody unclaimed it":         {append(released, open), 25, "was not unclaimed since"},
		"opened when it had no owner": {append(released, unclaim(4, 5), open), 25, ""},
		"refused to open it":          {append(released, refusal(unclaim(4, 5)), open), 25, "was not unclaimed since"},
		"perhaps opened":              {append(released, unknown(unclaim(4, 5)), open), 25, ""},
		"perhaps opened long ago":     {append(released, unknown(unclaim(0, 1)), open), 25, ""},
		"opened too late":             {append(released, unclaim(8, 9), open), 25, "was not unclaimed since"},
		"opened before its owner":     {append(released, unclaim(2, 5), early, open, at(9, 9, ended(-1, 3, "released"))), 45, "was not unclaimed since"},
		"unanswered, opened later":    {append(released, unclaim(8, 9), unknown(open)), 25, ""},
	} {
		v := Fencing(tt.ops, Final{"n1": {"a": {{Value: "z", Revision: tt.revision}}}})
		if text := strings.Join(v.Violations, "\n"); v.Checked == 0 || v.Good() != (tt.want == "") || !strings.Contains(text, tt.want) {
			t.Errorf("%s: %+v", name, v)
		}
	}
}
