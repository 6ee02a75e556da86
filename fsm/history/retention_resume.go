// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"cmp"
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// progress is the position of retention in one agent's history. Each rule keeps versions from some
// number on, and that number only moves forward. A scan therefore reads only the new versions, the
// versions that a rule moves past, and the pending versions.
//
// Invariant: every existing version below frontier is either counted in settled or listed in pending.
type progress struct {
	basis basis
	// frontier is the oldest version that keep-last or keep-within keeps, or else the head.
	frontier uint64
	// settled counts the versions below frontier that are spared, or that a window keeps.
	settled uint64
	// pending lists the other versions below frontier, in ascending order. They are due, or have a
	// protection that can end at any time, such as a pin.
	pending []NumberRange
	// windows belong to keep-hourly, keep-daily and keep-weekly, like periodOf.
	windows [len(periodOf)]window
	// live is the head version at the latest scan, and kept counts that scan's versions that were
	// not pending.
	live, kept uint64
}

// basis holds the facts that must be unchanged for a progress to be valid.
type basis struct {
	rules                     hawser.Retention
	generation, floor, spared uint64
	created                   int64
}

// periodOf lists the functions that number the periods of the thinning rules.
var periodOf = [...]func(nanos int64) int64{hour, day, week}

// window is the part of a history in which a thinning rule keeps the last version of each period.
type window struct {
	// limit is the rule's number of periods, or 0 if the rule is not set.
	limit uint64
	// from is the window's lowest version number, and periods counts the periods from there on.
	from, periods uint64
}

// thins reports whether the rules keep a version per hour, day or week.
func thins(rules hawser.Retention) bool {
	return rules.KeepHourly > 0 || rules.KeepDaily > 0 || rules.KeepWeekly > 0
}

// endsPeriod reports whether v, which next follows, is the last version of a period of a rule.
func endsPeriod(rule int, v, next candidate) bool {
	return periodOf[rule](v.created) != periodOf[rule](next.created)
}

// errOutdated reports that a user has removed versions that a progress has counted.
var errOutdated = errors.New("the progress of retention is outdated")

// resume returns an agent's prunable versions, and advances p. If p does not match the agent,
// resume starts at the oldest version.
func (s *retentionScan) resume(id hawser.AgentID, a *table.AgentRecord, rules hawser.Retention, p *progress) (Prunable, error) {
	restorable, err := s.newestRestorable(id, *a)
	if err != nil {
		return Prunable{}, err
	}
	current := basis{rules: rules, generation: s.v.State.Generation, floor: a.Floor, spared: a.Spared(s.now.UnixNano()), created: a.Created}
	blank := agentScan{scan: s, record: a, restorable: restorable, due: Prunable{Agent: id}}
	r := blank
	err = errOutdated
	if p.basis == current {
		err = r.catchUp(p)
	}
	if errors.Is(err, errOutdated) {
		r = blank
		err = r.start(current)
	}
	if err != nil {
		return Prunable{}, err
	}
	if err := r.moveFrontier(); err != nil {
		return Prunable{}, err
	}
	ascending := func(a, b NumberRange) int { return cmp.Compare(a.From, b.From) }
	slices.SortFunc(r.pending, ascending)
	slices.SortFunc(r.due.Ranges, ascending)
	r.live = a.Live
	r.kept = a.Versions - r.pendingCount
	*p = r.progress
	return r.due, nil
}

// agentScan computes the next progress of one agent.
type agentScan struct {
	progress
	scan   *retentionScan
	record *table.AgentRecord
	// restorable is the number of the newest version that is not bad.
	restorable uint64
	// pendingCount counts the versions in pending.
	pendingCount uint64
	due          Prunable
}

// start begins a progress from scratch. It reads as many of the newest versions as the windows span.
func (r *agentScan) start(b basis) error {
	r.basis = b
	r.frontier = max(r.record.Oldest, r.record.Floor+1)
	if !thins(b.rules) {
		return nil
	}
	for i, limit := range [...]uint64{b.rules.KeepHourly, b.rules.KeepDaily, b.rules.KeepWeekly} {
		r.windows[i].limit = limit
	}
	var next candidate
	return r.scan.newestFirst(r.due.Agent, r.frontier, r.record.Live, func(v candidate) (more bool) {
		for i := range r.windows {
			w := &r.windows[i]
			isLast := next.number == 0 || endsPeriod(i, v, next)
			if isLast && w.periods < w.limit {
				w.periods++
				w.from = v.number
			}
			more = more || w.periods < w.limit
		}
		next = v
		return more
	})
}

// catchUp continues from an earlier progress: it checks the pending versions again, and moves the
// windows by the periods that have begun since.
func (r *agentScan) catchUp(earlier *progress) error {
	r.progress = *earlier
	r.pending = nil
	for _, numbers := range earlier.pending {
		err := r.scan.oldestFirst(r.due.Agent, numbers.From, numbers.To, func(v candidate) bool {
			r.addPending(v)
			return true
		})
		if err != nil {
			return err
		}
	}
	if !thins(r.basis.rules) && r.settled == 0 {
		return nil // no count from the earlier scan is used
	}
	added, err := r.countNew()
	if err != nil {
		return err
	}
	if r.kept+r.pendingCount+added != r.record.Versions {
		return errOutdated
	}
	for i := range r.windows {
		if err := r.moveWindow(i); err != nil {
			return err
		}
	}
	return nil
}

// countNew counts the versions that were saved since the earlier scan, and adds their periods to
// the windows.
func (r *agentScan) countNew() (added uint64, err error) {
	err = r.pairs(r.live, func(v, next candidate) bool {
		if added == 0 && v.number != r.live {
			return false
		}
		added++
		for i := range r.windows {
			if r.windows[i].limit > 0 && endsPeriod(i, v, next) {
				r.windows[i].periods++
			}
		}
		return true
	})
	if err == nil && added == 0 && r.live != r.record.Live { // the earlier head was removed
		return 0, errOutdated
	}
	return added, err
}

// moveWindow drops the oldest periods of a rule's window until the window is within its limit.
func (r *agentScan) moveWindow(rule int) error {
	w := &r.windows[rule]
	if w.periods <= w.limit {
		return nil
	}
	return r.pairs(w.from, func(v, next candidate) bool {
		if !endsPeriod(rule, v, next) {
			return true
		}
		w.periods--
		w.from = next.number
		if v.number < r.frontier && !r.isSettled(v, next) {
			r.settled--
			r.addPending(v)
		}
		return w.periods > w.limit
	})
}

// moveFrontier classifies the versions that keep-last and keep-within have stopped keeping.
func (r *agentScan) moveFrontier() error {
	return r.pairs(r.frontier, func(v, next candidate) bool {
		r.frontier = v.number
		if r.isRecent(v) || r.due.full() {
			return false
		}
		if r.isSettled(v, next) {
			r.settled++
		} else {
			r.addPending(v)
		}
		r.frontier = next.number
		return true
	})
}

// isRecent reports whether keep-last or keep-within keeps v, which is neither settled nor pending.
func (r *agentScan) isRecent(v candidate) bool {
	rules := &r.basis.rules
	if r.record.Versions-r.settled-r.pendingCount <= rules.KeepLast {
		return true
	}
	return rules.KeepWithin > 0 && v.created >= since(rules.KeepWithin, r.scan.now)
}

// isSettled reports whether v, which next follows, is spared or is kept by a window.
func (r *agentScan) isSettled(v, next candidate) bool {
	for i, w := range r.windows {
		if w.limit > 0 && v.number >= w.from && endsPeriod(i, v, next) {
			return true
		}
	}
	return v.number <= r.basis.spared
}

// addPending lists v as pending, and as due unless it is protected. A pending version can be
// recent, because the earlier scan may have looked ahead in time.
func (r *agentScan) addPending(v candidate) {
	if !v.pinned && v.number != r.restorable && !r.isRecent(v) && !r.due.full() {
		r.scan.add(&r.due, v)
	}
	r.pendingCount++
	if r.scan.marks != nil {
		r.pending = addNumber(r.pending, v.number)
	}
}

// pairs yields each version from the given number on, except the head, with the next version.
func (r *agentScan) pairs(from uint64, yield func(v, next candidate) bool) error {
	if from >= r.record.Live {
		return nil
	}
	var v candidate
	return r.scan.oldestFirst(r.due.Agent, from, r.record.Live, func(next candidate) bool {
		more := v.number == 0 || yield(v, next)
		v = next
		return more
	})
}
