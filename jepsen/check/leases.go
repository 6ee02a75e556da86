// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser/jepsen/history"
)

const (
	// expired is the end reason of a claim or lock whose lease was not renewed in time.
	expired = "expired"
	// lateEnd is the max delay between a lease's deadline and its observed end while the cluster is
	// available. It allows for a leader that is starved of CPU time: such a leader may still serve,
	// but does not count the time in which it is not scheduled.
	//
	// servesTime is the max gap between two responses of an available cluster.
	lateEnd    = 6 * time.Second
	servesTime = 300 * time.Millisecond
)

// Leases checks lease expiry. A claim or lock must not expire:
//   - within one TTL of sending a renewal that was confirmed,
//   - within one TTL of the start of a term, because a new leader restarts the countdown, or
//   - while its holder is still certain of it.
//
// If the holder dies and a majority is available, the lease must expire soon after these limits.
// All times are monotonic. Watchers see events late, so the real end is no later than the observed
// one.
func Leases(ops []history.Op) Verdict {
	v := Verdict{Name: "leases"}
	l := indexLeases(ops)
	for _, end := range l.ends {
		if end.Reason != expired {
			continue
		}
		v.Checked++
		l.checkEarly(&v, end)
		if own := l.owned[grant{end.Agent, end.Epoch}]; own.Sure > end.Call {
			v.add("the holder still relied on the lease: %s\n  after %s", describe(own), describe(end))
		}
	}
	for lease, last := range l.renewed { // a lease that outlived its TTL shows that renewals work
		if last.Call-l.opened[lease] > last.TTL {
			v.Checked++
		}
	}
	deaths := 0
	for _, op := range ops {
		if op.Kind == history.Own && op.Outcome == history.Unknown {
			v.Checked++
			deaths++
			l.checkLate(&v, op)
		}
	}
	if deaths > 0 {
		v.note(fmt.Sprintf("%d holders were killed", deaths))
	}
	return v
}

// leases holds the renewals, grants, ends and Raft terms that the lease checker extracts from a
// history.
type leases struct {
	// renewed is the last confirmed renewal of each lease, by send time.
	renewed map[string]history.Op
	// opened is the send time of the first renewal of each lease.
	opened map[string]time.Duration
	// ends holds the first watch event for the end of each claim or lock, in log order.
	ends    []history.Op
	granted map[grant]history.Op
	owned   map[grant]history.Op
	terms   []term
	// answers holds the times of responses that needed a majority of the nodes, and so prove that
	// the cluster was available.
	answers []time.Duration
	over    time.Duration // the time at which the history ends
}

// term is a Raft term that clients observed.
type term struct {
	number uint64
	// before is a time at which this Raft term had not started yet. It is the send time of the last
	// request that was answered in an earlier term.
	before time.Duration
	// first is the time of the first response with this Raft term. seen is a time by which the term
	// had certainly started. revision is a revision at or before which the term started.
	first, seen time.Duration
	revision    uint64
}

func indexLeases(ops []history.Op) *leases {
	l := &leases{renewed: map[string]history.Op{}, opened: map[string]time.Duration{}, granted: map[grant]history.Op{}, owned: map[grant]history.Op{}}
	ended := map[grant]history.Op{}
	terms := map[uint64][]history.Op{}
	for _, op := range ops {
		l.over = max(l.over, op.Return)
		if op.Outcome == history.OK && op.Revision != 0 && (!op.Stale || op.Kind == history.Renew) {
			l.answers = append(l.answers, op.Return)
		}
		at := grant{op.Agent, op.Epoch}
		switch op.Kind { //nolint:exhaustive // other kinds do not involve leases
		case history.Renew:
			if op.Term != 0 { // a stopping node reports no term
				terms[op.Term] = append(terms[op.Term], op)
			}
			if before, ok := l.renewed[op.Value]; !ok || op.Call > before.Call {
				l.renewed[op.Value] = op
			}
			if first, ok := l.opened[op.Value]; !ok || op.Call < first {
				l.opened[op.Value] = op.Call
			}
		case history.Own:
			l.owned[at] = op
		case history.Granted:
			l.granted[at] = op
		case history.Ended:
			if before, ok := ended[at]; !ok || op.Call < before.Call {
				ended[at] = op
			}
		}
	}
	for _, op := range ended {
		l.ends = append(l.ends, op)
	}
	slices.SortFunc(l.ends, func(a, b history.Op) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.Agent, b.Agent))
	})
	slices.Sort(l.answers)
	l.terms = termStarts(terms)
	return l
}

// termStarts estimates when each Raft term started, from the lease renewals that were confirmed in
// that term. A response carries the node's current term, which may have changed since the renewal
// was confirmed. A renewal certainly ran in a term only if it was sent after a response had already
// shown that term.
func termStarts(confirmed map[uint64][]history.Op) (list []term) {
	before := time.Duration(0)
	numbers := make([]uint64, 0, len(confirmed))
	for number := range confirmed {
		numbers = append(numbers, number)
	}
	slices.Sort(numbers)
	for _, number := range numbers {
		t := term{number: number, before: before, first: confirmed[number][0].Return}
		for _, op := range confirmed[number] {
			t.first = min(t.first, op.Return)
		}
		for _, op := range confirmed[number] {
			if op.Call > t.first && (t.seen == 0 || op.Return < t.seen) {
				t.seen, t.revision = op.Return, op.Revision
			}
			before = max(before, op.Call)
		}
		list = append(list, t)
	}
	return list
}

// checkEarly adds a violation if the event end shows that a lease expired too early.
func (l *leases) checkEarly(v *Verdict, end history.Op) {
	renewed, ok := l.renewed[end.Value]
	if !ok {
		return // the holder's renewals were not recorded
	}
	if left := renewed.Call + renewed.TTL - end.Call; left > 0 {
		v.add("a lease expired %s too early: %s\n  was renewed by %s", left, describe(end), describe(renewed))
	}
	for _, t := range l.terms {
		if t.before == 0 || t.seen == 0 || t.revision >= end.Revision {
			continue
		}
		if left := t.before + renewed.TTL - end.Call; left > 0 {
			v.add("a lease expired %s too early: %s\n  in term %d, which had not begun at %.3fs; its TTL is %s",
				left, describe(end), t.number, t.before.Seconds(), renewed.TTL)
		}
	}
}

// checkLate adds a violation if a dead client's claim or lock did not end in time.
func (l *leases) checkLate(v *Verdict, own history.Op) {
	is, ok := l.granted[grant{own.Agent, own.Epoch}]
	renewed, known := l.renewed[is.Value]
	if !ok || !known {
		return
	}
	died, over := own.Return, l.over
	for _, end := range l.ends {
		if end.Agent == own.Agent && end.Epoch == own.Epoch {
			over = end.Call
		}
	}
	from := died
	for _, t := range l.terms {
		if t.first < over { // a new leader restarts the lease's TTL
			from = max(from, t.first)
		}
	}
	if allowed := renewed.TTL + lateEnd + l.downtime(from, over); over-from > allowed {
		v.add("a lease ended %s after its owner died, not within %s of %.3fs: %s", over-died, allowed, from.Seconds(), describe(own))
	}
}

// downtime returns the total time between from and to in which the cluster was unavailable.
func (l *leases) downtime(from, to time.Duration) (sum time.Duration) {
	i, _ := slices.BinarySearch(l.answers, from)
	last := from
	for ; i < len(l.answers) && l.answers[i] < to; i++ {
		if gap := l.answers[i] - last; gap > servesTime {
			sum += gap
		}
		last = l.answers[i]
	}
	if gap := to - last; gap > servesTime {
		sum += gap
	}
	return sum
}
