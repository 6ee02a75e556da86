// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package evaluator

import "time"

// progress measures the time since a counter last changed, excluding waits.
type progress struct {
	watched bool
	counter uint64
	// since is the time of the last change, advanced by the duration of later waits.
	since time.Time
	// waits counts the active waits, and waiting is when the first of them began.
	waits   int
	waiting time.Time
}

func (p *progress) step(at time.Time, counter uint64) {
	if p.watched && p.counter == counter {
		return
	}
	p.watched, p.counter, p.since = true, counter, at
	if p.waits > 0 {
		p.waiting = at // time waited before this step no longer counts
	}
}

func (p *progress) wait(at time.Time) {
	if p.waits++; p.waits == 1 {
		p.waiting = at
	}
}

func (p *progress) resume(at time.Time) {
	if p.waits == 0 {
		return
	}
	if p.waits--; p.waits == 0 && at.After(p.waiting) {
		p.since = p.since.Add(at.Sub(p.waiting))
	}
}

// idle returns the time without progress. It is never negative.
func (p *progress) idle(now time.Time) time.Duration {
	if !p.watched {
		return 0
	}
	if p.waits > 0 {
		now = p.waiting
	}
	return max(now.Sub(p.since), 0)
}
