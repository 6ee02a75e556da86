// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package pause measures the time in which this process does not run, for example because the machine is
// overloaded or swaps, or because the process has used up its CPU quota.
//
// A [Meter] sleeps repeatedly, and counts the time by which it wakes late. The caller runs [Meter.Run].
package pause

import (
	"context"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

const (
	// Window is the period that [Meter.Total] covers.
	Window = time.Minute
	// minDelay is the shortest delay that counts toward the total. Shorter delays occur on healthy machines.
	minDelay = 25 * time.Millisecond
	// longPause is the delay from which the timeouts of the process are unreliable.
	longPause = 100 * time.Millisecond
)

// Meter measures pauses. The zero value reports none, and it is safe for concurrent use.
type Meter struct {
	mu sync.Mutex
	// due is the end of the current sleep, or zero while Run is not running.
	due time.Time
	// resumed is the end of the last long pause.
	resumed time.Time
	// recent holds the pauses that ended within Window, oldest first.
	recent []pause
}

type pause struct {
	end  time.Time
	took time.Duration
}

// Run measures until ctx ends. It may miss a pause that is shorter than interval.
func (m *Meter) Run(ctx context.Context, interval time.Duration) {
	defer m.wake(time.Time{})
	for {
		m.wake(time.Now().Add(interval))
		if !async.Sleep(ctx, interval) {
			return
		}
	}
}

// wake records the end of a sleep, and the time at which the next sleep is due to end.
func (m *Meter) wake(next time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observeLocked(time.Now())
	m.due = next
}

// observeLocked records a pause if the current sleep is overdue. Readers call it too, because they may run
// before the goroutine of Run when a pause ends.
func (m *Meter) observeLocked(now time.Time) {
	for len(m.recent) > 0 && now.Sub(m.recent[0].end) > Window {
		m.recent = m.recent[1:]
	}
	late := now.Sub(m.due)
	if m.due.IsZero() || late < minDelay {
		return
	}
	m.due = now
	m.recent = append(m.recent, pause{end: now, took: min(late, Window)})
	if late >= longPause {
		m.resumed = now
	}
}

// Resumed returns the end of the last pause of at least 100 ms, or the zero time.
func (m *Meter) Resumed() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observeLocked(time.Now())
	return m.resumed
}

// Total returns the total and the longest duration of the pauses that ended within [Window].
func (m *Meter) Total() (total, longest time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observeLocked(time.Now())
	for _, p := range m.recent {
		total += p.took
		longest = max(longest, p.took)
	}
	return min(total, Window), longest
}
