// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"time"

	"github.com/hawserdb/hawser/internal/flowcontrol"
)

// The initial value and the bounds of the pace. Removing one version occupies each replica's apply
// loop for about ten microseconds, and every save waits behind it.
const (
	minNumbers   = 16
	startNumbers = 64
	maxNumbers   = 128
	// stepNumbers is how much the batch grows after a fast entry.
	stepNumbers = 32
	// tolerated is the extra latency, compared with the fastest entry, that an entry may have
	// before the batch shrinks.
	tolerated = 6 * time.Millisecond
	// shareOfTime is the pause between two entries, as a multiple of the last entry's latency. That
	// latency is mostly disk wait.
	shareOfTime = 1
	minPause    = 2 * time.Millisecond
	maxPause    = time.Second
	// maxHurry is the max factor by which batches grow and pauses shrink when retention falls
	// behind. One command may remove at most 512 versions.
	maxHurry = 4
)

// pace adapts the batch size and the pause between log entries to their latency, because any delay
// that the janitor sees also affects clients. It uses no clock and no goroutine. The zero value is
// not usable; see newPace.
type pace struct {
	numbers int
	// quickest estimates the latency of an uncontended entry. It drifts upward, so that one
	// unusually fast entry does not count forever.
	quickest time.Duration
	// hurry is the speed-up factor. It is 1 normally, and rises to maxHurry when retention falls
	// behind.
	hurry int
	// pacer is the node's pacer for background work.
	pacer *flowcontrol.Pacer
}

func newPace(p *flowcontrol.Pacer) pace { return pace{numbers: startNumbers, hurry: 1, pacer: p} }

// took records the latency of an entry and returns the pause before the next entry.
func (p *pace) took(d time.Duration) (pause time.Duration) {
	p.quickest += p.quickest / 64
	if p.quickest == 0 || d < p.quickest {
		p.quickest = d
	}
	if d > 2*p.quickest+time.Duration(p.hurry)*tolerated {
		p.numbers = max(p.numbers*3/4, minNumbers*p.hurry)
	} else {
		p.numbers = min(p.numbers+stepNumbers, maxNumbers*p.hurry)
	}
	return min(max(max(shareOfTime*d, p.pacer.Rest(d))/time.Duration(p.hurry), minPause), maxPause)
}
