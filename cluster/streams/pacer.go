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
)

// Pacer schedules the next append of each writer. It divides time into slots. The writers of one
// slot append at its start, so they share a log entry. Few writers get an early slot, and their
// text flows smoothly. Many writers are spread evenly over all slots up to maxPause, so they send
// large batches, and a save never waits behind all of them.
//
// The zero value is ready to use, and safe for concurrent use.
type Pacer struct {
	mu    sync.Mutex // guards the fields below
	began time.Time
	// slots is a ring that holds the upcoming slots and the recent ones.
	slots [4 * maxPause / slotLength]slot
}

// slot counts the writers that will append at the time start, which is relative to Pacer.began.
type slot struct {
	start   time.Duration
	writers int
}

// Next returns the pause before the next append of a writer whose append arrived at the given time.
// It chooses the first slot that is not full, or else the latest of the emptiest slots.
func (p *Pacer) Next(arrived time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.began.IsZero() {
		p.began = arrived
	}
	now := max(arrived.Sub(p.began), 0)
	best := p.slotAt((now + minPause).Round(slotLength))
	for start := best.start + slotLength; best.writers >= slotWriters && start <= (now+maxPause).Round(slotLength); start += slotLength {
		if s := p.slotAt(start); s.writers <= best.writers {
			best = s
		}
	}
	best.writers++
	return best.start - now
}

// slotAt returns the slot that begins at start. It replaces the ring's earlier slot in that place.
func (p *Pacer) slotAt(start time.Duration) *slot {
	s := &p.slots[int64(start/slotLength)%int64(len(p.slots))]
	if s.start != start {
		*s = slot{start: start}
	}
	return s
}
