// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package lease

import "time"

const (
	// tick is the interval between deadline checks, and therefore the max delay in noticing a
	// deadline.
	tick = 20 * time.Millisecond
	// slots is the number of slots in the wheel, each one tick long. A timer that is due after more
	// than one revolution is revisited once per revolution.
	slots = 512
)

// timer is a one-shot deadline. The table owns its fields.
type timer struct {
	// due is the deadline. It may be changed while the timer is in the wheel, but not to a time
	// before the tick under which the timer is stored. To postpone the timer, it is enough to
	// change due.
	due time.Duration
	// dropped marks a canceled timer. The wheel removes it when it reaches the timer's tick.
	dropped bool
	// A timer belongs to either a lease or a revoked claim or lock, so exactly one of the fields
	// lease and ending is set.
	lease  *lease
	ending *revokedHold
}

// wheel is a timing wheel that uses the table's clock. The zero value is empty.
type wheel struct {
	slots [slots][]*timer
	// at is the number of the last tick whose timers have been processed, counted from time 0.
	at int64
	// held counts the timers in the wheel, including canceled timers that have not been removed
	// yet.
	held int
}

// add inserts t, which must not already be in the wheel.
func (w *wheel) add(t *timer) {
	slot := int64((t.due + tick - 1) / tick)
	slot = min(max(slot, w.at+1), w.at+slots-1)
	w.slots[slot%slots] = append(w.slots[slot%slots], t)
	w.held++
}

// advance moves the timing wheel forward to the time now. It removes each due timer and calls fire
// for it.
func (w *wheel) advance(now time.Duration, fire func(*timer)) {
	target := int64(now / tick)
	if w.held == 0 {
		w.at = max(w.at, target)
		return
	}
	w.at = max(w.at, target-slots) // visit each bucket of the timing wheel at most once
	for w.at < target {
		w.at++
		w.processSlot(now, fire)
	}
}

// processSlot handles the timers in the wheel's bucket for the current tick, w.at.
func (w *wheel) processSlot(now time.Duration, fire func(*timer)) {
	slot := w.at % slots
	timers := w.slots[slot]
	w.slots[slot] = nil
	w.held -= len(timers)
	for _, t := range timers {
		switch {
		case t.dropped:
		case t.due <= now:
			fire(t)
		default:
			w.add(t)
		}
	}
	clear(timers)
	w.slots[slot] = timers[:0] // emptying the bucket is safe, because add never reinserts a timer into the current bucket
}
