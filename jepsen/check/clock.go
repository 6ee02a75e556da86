// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"slices"
	"time"

	"github.com/hawserdb/hawser/jepsen/history"
)

// The cluster's clock follows the median of the voters' wall clocks, so a jump of one clock does
// not move it. It may stall while there is no leader, and it slews toward the correct time by at
// most 10%.
const (
	maxAhead  = 2 * time.Second
	maxBehind = 10 * time.Second
)

// Times uses version timestamps to check the cluster's clock (G8). The clock must never decrease
// from one revision to the next, and must stay close to the harness's monotonic clock, which
// started at the wall time began.
//
// A new leader that sees one correct clock and one slow clock follows the slow one, so it does not
// make up for the time without a leader. Times therefore allows lag that arises while a clock is
// wrong.
func Times(ops []history.Op, began time.Time) Verdict {
	v := Verdict{Name: "machine time"}
	var saves, wrong []history.Op
	for _, op := range ops {
		if op.Kind == history.Save && op.Outcome == history.OK {
			saves = append(saves, op)
		} else if op.Kind == history.WrongClock {
			wrong = append(wrong, op)
		}
	}
	slices.SortStableFunc(saves, func(a, b history.Op) int { return cmp.Compare(a.Revision, b.Revision) })
	var since, excused time.Duration
	for i, op := range saves {
		v.Checked++
		at := time.Duration(op.Machine - began.UnixNano())
		if slices.ContainsFunc(wrong, func(w history.Op) bool { return w.Call < op.Return && since < w.Return }) {
			excused = max(excused, op.Call-max(at, 0))
		}
		since = op.Call
		switch {
		case i > 0 && op.Machine < saves[i-1].Machine:
			v.add("the clock went back by %d ns: %s, and then %s", saves[i-1].Machine-op.Machine, describe(saves[i-1]), describe(op))
		case at > op.Return+maxAhead:
			v.add("the clock is ahead: at %s %s", at, describe(op))
		case at < op.Call-maxBehind-excused:
			v.add("the clock is behind: at %s %s", at, describe(op))
		}
	}
	return v
}
