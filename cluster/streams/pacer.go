// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package streams

import (
	"sync"
	"time"
)

const (
	// minPause and maxPause bound the time between two appends of a writer.
	minPause, maxPause = 40 * time.Millisecond, 350 * time.Millisecond
	// appendsPerSecond is the rate of appends, over all writers of output streams, at which a Pacer
	// aims.
	appendsPerSecond = 1000
	// paceWindow is the time over which a Pacer counts writers.
	paceWindow = 500 * time.Millisecond
)

// Pacer chooses the time that writers leave between appends. Few writers get a short pause, so
// their text flows smoothly. Many writers get a long pause, so that they send large batches and
// leave capacity for saves. The zero value is ready to use, and safe for concurrent use.
type Pacer struct {
	mu    sync.Mutex // guards the fields below
	began time.Time
	// granted is the sum of the pauses that the Pacer has assigned to writers since the time in the
	// field began. Each busy writer gets one second of pauses per second, so granted measures the
	// number of writers.
	granted time.Duration
	pause   time.Duration
}

// Next counts an append at the time now, and returns the pause before the writer's next append.
func (p *Pacer) Next(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	elapsed := now.Sub(p.began)
	writers := p.granted.Seconds() / max(elapsed, paceWindow).Seconds()
	needed := min(max(time.Duration(writers*float64(time.Second)/appendsPerSecond), minPause), maxPause)
	if elapsed >= paceWindow {
		p.began, p.granted, p.pause = now, 0, needed
	}
	p.pause = max(p.pause, needed)
	p.granted += p.pause
	return p.pause
}
