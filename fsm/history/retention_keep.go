// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// candidate holds the fields of a version that retention reads.
type candidate struct {
	number  uint64
	created int64
	// size is the size of the state, and bytes is the stored size of the version.
	size, bytes uint64
	at          table.Place
	pinned      bool
	// bad is set if the version cannot be restored.
	bad bool
}

// retentionFilter decides which versions of one agent to keep. It must be given all of them, newest first,
// and uses constant memory.
//
// The rules are restic's, and a version is kept if any rule keeps it. Each of keep-hourly,
// keep-daily and keep-weekly keeps the newest version of a period until its count is used up.
// Unlike in restic, keep-within counts back from now instead of from the newest version, and a
// leftover count does not keep the oldest version.
type retentionFilter struct {
	all bool
	// within is set if the retention rule keep-within is in use. since is then the creation time of
	// the oldest version that the rule would keep.
	within  bool
	since   int64
	periods [4]period
	// seen counts the versions that the filter has examined so far. restorable is set if at least
	// one of them is not marked bad.
	seen       int64
	restorable bool
}

// period is the state of a keep-hourly, keep-daily or keep-weekly rule. The rule keeps a version if
// its hour, day or week differs from that of the last version kept.
type period struct {
	left uint64
	slot int64
	used bool
}

func newRetentionFilter(rules hawser.Retention, now time.Time) *retentionFilter {
	k := &retentionFilter{all: rules.KeepsAll(), within: rules.KeepWithin > 0, since: since(rules.KeepWithin, now)}
	for i, n := range [...]uint64{rules.KeepLast, rules.KeepHourly, rules.KeepDaily, rules.KeepWeekly} {
		k.periods[i].left = n
	}
	return k
}

// since returns now minus d, in Unix nanoseconds.
func since(d time.Duration, now time.Time) int64 { return now.UnixNano() - int64(d) }

// keep reports whether to keep version v. Call it for each version of the agent, newest first. The
// newest version and the newest restorable version are always kept.
func (k *retentionFilter) keep(v candidate) bool {
	kept := k.all || v.pinned || k.seen == 0 || !v.bad && !k.restorable || k.within && v.created >= k.since
	for i, slot := range [...]int64{k.seen, hour(v.created), day(v.created), week(v.created)} {
		if p := &k.periods[i]; p.left > 0 && (!p.used || p.slot != slot) {
			p.left, p.slot, p.used = p.left-1, slot, true
			kept = true
		}
	}
	k.seen++
	k.restorable = k.restorable || !v.bad
	return kept
}

// hour, day and week number the periods of UTC since 1970; a week begins on Monday.
func hour(nanos int64) int64 { return floorDiv(nanos, int64(time.Hour)) }
func day(nanos int64) int64  { return floorDiv(nanos, 24*int64(time.Hour)) }
func week(nanos int64) int64 { return floorDiv(day(nanos)+3, 7) } // 1970 began on a Thursday

func floorDiv(a, b int64) int64 {
	if a < 0 {
		return (a+1)/b - 1
	}
	return a / b
}
