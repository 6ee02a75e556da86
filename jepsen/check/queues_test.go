// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Claim: the checkers accept a job with a child, and report each kind of violation.
func TestQueues(t *testing.T) {
	const ms = int64(time.Millisecond)
	valid := []history.Op{
		0:  {Kind: history.Save, Agent: "job"},
		1:  {Kind: history.Step, Agent: "job", Version: 1, Number: 5},
		2:  {Kind: history.Step, Agent: "job", Version: 2, Epoch: 1, Machine: 7 * ms, Reason: check.CauseWake, Agents: []string{"child"}, Values: []string{"start"}},
		3:  {Kind: history.Step, Agent: "child", Version: 2, Reason: check.CauseMessage, Value: "start"},
		4:  {Kind: history.Send, Agent: "child", Value: "late", Outcome: history.Unknown},
		5:  {Kind: history.Limit, Agent: "job", Key: "k", Number: 1, TTL: 10 * time.Millisecond},
		6:  {Kind: history.Limit, Agent: "other", Key: "k", Number: 1, TTL: 10 * time.Millisecond},
		7:  {Kind: history.Granted, Agent: "job", Epoch: 1, Revision: 2, Machine: 5 * ms},
		8:  {Kind: history.Ended, Agent: "job", Epoch: 1, Revision: 3},
		9:  {Kind: history.Granted, Agent: "other", Epoch: 1, Revision: 4, Machine: 15 * ms},
		10: {},
	}
	for i := range valid {
		if valid[i].Outcome == "" {
			valid[i].Outcome = history.OK
		}
	}
	if w, l := check.WakeUps(valid), check.Limits(valid, 0); !w.Good() || !l.Good() {
		t.Fatalf("%+v\n%+v", w, l)
	}
	for want, change := range map[string]func(ops []history.Op){
		"an agent is missing":         func(ops []history.Op) { ops[0].Agent = "lost" },
		"wake time never caused":      func(ops []history.Op) { ops[2].Number = 9 },
		"woke without a wake time":    func(ops []history.Op) { ops[1].Number = 0 },
		"woke before its wake time":   func(ops []history.Op) { ops[1].Number = 6 },
		"cleared a wake time":         func(ops []history.Op) { ops[2].Reason = check.CauseMessage },
		`"start" never caused a step`: func(ops []history.Op) { ops[3] = history.Op{} },
		`"late" never caused a step`:  func(ops []history.Op) { ops[4].Outcome = history.OK },
		"caused two steps":            func(ops []history.Op) { ops[10] = ops[3] },
		"was sent twice":              func(ops []history.Op) { ops[10] = ops[2] },
		"was not sent":                func(ops []history.Op) { ops[3].Value, ops[4].Outcome = "late", history.Failed },
		"claimed at once":             func(ops []history.Op) { ops[8].Revision = 5 },
		"only 9ms apart":              func(ops []history.Op) { ops[9].Machine = 14 * ms },
	} {
		ops := slices.Clone(valid)
		change(ops)
		if got := slices.Concat(check.WakeUps(ops).Violations, check.Limits(ops, 0).Violations); !strings.Contains(strings.Join(got, "\n"), want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Claim: a claim may precede the wake time that it handles only if a message caused the claim, and the
// step must still be saved at the wake time or later.
func TestWakeUps_EarlyClaims(t *testing.T) {
	const wake = int64(10 * time.Millisecond)
	const granted = wake - 1
	// The message's step and the timer's step share one claim.
	const message, timer, grant, end, nextGrant = 2, 3, 4, 5, 6
	valid := []history.Op{
		{Kind: history.Send, Agent: "a", Value: "m", Outcome: history.OK},
		{Kind: history.Step, Agent: "a", Version: 1, Number: 10},
		message:   {Kind: history.Step, Agent: "a", Version: 2, Epoch: 1, Number: 10, Reason: check.CauseMessage, Value: "m", Sent: granted},
		timer:     {Kind: history.Step, Agent: "a", Version: 3, Epoch: 1, Reason: check.CauseWake, Machine: wake},
		grant:     {Kind: history.Granted, Agent: "a", Epoch: 1, Revision: 3, Machine: granted},
		end:       {Kind: history.Ended, Agent: "a", Epoch: 1, Revision: 6, Reason: "released"},
		nextGrant: {Kind: history.Granted, Agent: "a", Epoch: 3, Revision: 7, Machine: granted},
	}
	const earlyClaim, earlySave = "woke before its wake time", "saved before its wake time"
	for name, c := range map[string]struct {
		change func(ops []history.Op)
		want   string
	}{
		"a message caused the claim":    {func([]history.Op) {}, ""},
		"the step is saved 1 ns early":  {func(ops []history.Op) { ops[timer].Machine-- }, earlySave},
		"the message follows the grant": {func(ops []history.Op) { ops[grant].Machine-- }, earlyClaim},
		"a timer's claim is 1 ns early": {func(ops []history.Op) { ops[timer].Epoch = 3 }, earlyClaim},
		"a timer's claim is on time":    {func(ops []history.Op) { ops[timer].Epoch, ops[nextGrant].Machine = 3, wake }, ""},
		"the message's claim expired":   {func(ops []history.Op) { ops[timer].Epoch, ops[end].Reason = 3, "expired" }, ""},
		"a claim without a cause expired": {func(ops []history.Op) {
			ops[timer].Epoch, ops[end].Reason = 3, "expired"
			ops[grant].Machine--
		}, earlyClaim},
	} {
		ops := slices.Clone(valid)
		c.change(ops)
		v := check.WakeUps(ops)
		if got := strings.Join(v.Violations, "\n"); v.Good() != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// Claim: a message and a timer must be handled in the order of their times.
func TestWakeUps_Order(t *testing.T) {
	const ms = int64(time.Millisecond)
	for _, c := range []struct {
		sent           int64
		isMessageFirst bool
		want           string
	}{
		{9 * ms, true, ""},
		{11 * ms, false, ""},
		{9 * ms, false, "a timer overtook a message"},
		{11 * ms, true, "overtook the timer"},
	} {
		message := history.Op{Kind: history.Step, Agent: "a", Version: 3, Epoch: 1, Reason: check.CauseMessage, Value: "m", Sent: c.sent}
		wake := history.Op{Kind: history.Step, Agent: "a", Version: 2, Epoch: 1, Machine: 13 * ms, Reason: check.CauseWake}
		if c.isMessageFirst {
			message.Version, message.Number, wake.Version = 2, 10, 3
		}
		v := check.WakeUps([]history.Op{
			{Kind: history.Step, Agent: "a", Version: 1, Number: 10},
			{Kind: history.Send, Agent: "a", Value: "m", Outcome: history.OK},
			{Kind: history.Granted, Agent: "a", Epoch: 1, Revision: 3, Machine: 12 * ms},
			message, wake,
		})
		if got := strings.Join(v.Violations, "\n"); v.Good() != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
