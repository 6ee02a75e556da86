// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"time"

	"github.com/hawserdb/hawser/internal/flowcontrol"
)

// What a pace starts with and stays within. An entry that removes a version
// keeps each replica's apply loop busy for some ten microseconds, and every
// save waits behind it.
const (
	minNumbers   = 16
	startNumbers = 64
	maxNumbers   = 128
	// stepNumbers is by how many more it goes on after an entry that was quick.
	stepNumbers = 32
	// tolerated is how much longer than the quickest an entry may take before
	// the next one is smaller.
	tolerated = 6 * time.Millisecond
	// shareOfTime is the time from the end of one entry to the next, in times
	// that the entry took, which mostly waits for disks.
	shareOfTime = 1
	minPause    = 2 * time.Millisecond
	maxPause    = time.Second
	// maxHurry is how many times as much goes into an entry, and how many times as short the
	// pauses are, when retention does not keep up. One command may remove 512 versions.
	maxHurry = 4
)

// pace decides how much work goes into one entry and how long to wait between
// two, by how long they take: what holds up the janitor holds up everybody. The
// zero value is not usable; see newPace. It is a value: no clock, no goroutine.
type pace struct {
	numbers int
	// quickest is the time of an entry when nothing is in its way, as far as
	// that was seen. It drifts up, or one lucky entry would count for ever.
	quickest time.Duration
	// hurry is 1, and up to maxHurry when there is more to do than there is time.
	hurry int
	// pacer is the node's.
	pacer *flowcontrol.Pacer
}

func newPace(p *flowcontrol.Pacer) pace { return pace{numbers: startNumbers, hurry: 1, pacer: p} }

// took takes in how long an entry took and returns how long to wait.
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
