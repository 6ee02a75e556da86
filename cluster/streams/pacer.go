// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package streams

import (
	"sync"
	"time"
)

const (
	// minPause and maxPause bound the time between two appends of a writer, before it is rounded to
	// the start of a slot.
	minPause, maxPause = 40 * time.Millisecond, 440 * time.Millisecond
	// slotLength is the interval at which groups of writers append.
	slotLength = 20 * time.Millisecond
	// slotWriters is the number of writers that fill a slot.
	slotWriters = 20
	// pausePerLatency is the longest pause as a multiple of an append's latency. With a lower value,
	// streams take more of a busy cluster from saves, and tokens arrive no sooner.
	pausePerLatency = 16
	// latencyWindow is the time in which the Pacer's estimate follows a change of the appends' latency.
	latencyWindow = time.Second
)

// Pacer schedules the next append of each writer. It divides time into slots. The writers of one
// slot append at its start, so they share a log entry. Few writers get an early slot, and their
// text flows smoothly. Many writers are spread evenly over the slots, so a save never waits behind all
// of them. The longest pause follows the latency of recent appends: a cluster with spare capacity
// delivers tokens soon, and a busy one gets fewer and larger batches.
//
// The zero value is ready to use, and safe for concurrent use.
type Pacer struct {
	mu    sync.Mutex // guards the fields below
	began time.Time
	// latency is the moving average of the time from an append's arrival to its commit, as of measured.
	latency  time.Duration
	measured time.Time
	// slots is a ring that holds the upcoming slots and the recent ones.
	slots [4 * maxPause / slotLength]slot
}

// slot counts the writers that will append at the time start, which is relative to Pacer.began.
type slot struct {
	start   time.Duration
	writers int
}

// Next returns the pause before the next append of a writer, counted from the arrival of its last
// one. It chooses the first slot that is not full, or else the latest of the emptiest slots.
func (p *Pacer) Next(arrived, committed time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.began.IsZero() {
		p.began = arrived
	}
	p.observe(committed.Sub(arrived), committed)
	longest := min(pausePerLatency*p.latency, maxPause)
	now := max(arrived.Sub(p.began), 0)
	best := p.slotAt((now + minPause).Round(slotLength))
	for start := best.start + slotLength; best.writers >= slotWriters && start <= (now+longest).Round(slotLength); start += slotLength {
		if s := p.slotAt(start); s.writers <= best.writers {
			best = s
		}
	}
	best.writers++
	return best.start - now
}

// observe adds one append to the average latency. Its weight is the time since the previous append,
// so the average changes equally fast with any number of writers.
func (p *Pacer) observe(took time.Duration, now time.Time) {
	if elapsed := min(now.Sub(p.measured), latencyWindow); elapsed > 0 {
		weight := float64(elapsed) / float64(latencyWindow)
		p.latency += time.Duration(weight * float64(min(took, maxPause)-p.latency))
		p.measured = now
	}
}

// slotAt returns the slot that begins at start. It replaces the ring's earlier slot in that place.
func (p *Pacer) slotAt(start time.Duration) *slot {
	s := &p.slots[int64(start/slotLength)%int64(len(p.slots))]
	if s.start != start {
		*s = slot{start: start}
	}
	return s
}
