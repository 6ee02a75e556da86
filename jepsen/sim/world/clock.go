// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"sync"
	"time"

	"github.com/hawserdb/hawser/jepsen/sim/goruntime"
)

// clock is the wall clock of one machine. It is independent of the monotonic clock, which belongs
// to the goroutine group of a process.
type clock struct {
	mu sync.Mutex
	// At the virtual time since, the clock was ahead by offset. From then on, the clock gains drift
	// seconds per second.
	since  time.Time
	offset time.Duration
	drift  float64
}

func (c *clock) aheadLocked() time.Duration {
	return c.offset + time.Duration(c.drift*float64(goruntime.Now().Sub(c.since)))
}

// Now returns the clock's time.
func (c *clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return goruntime.Now().Add(c.aheadLocked())
}

// set steps the clock to offset, and makes it drift from there. undo restores the previous offset
// and drift.
func (c *clock) set(offset time.Duration, drift float64) (undo func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wasAhead, drifted := c.aheadLocked(), c.drift
	c.since, c.offset, c.drift = goruntime.Now(), offset, drift
	return func() { c.set(wasAhead, drifted) }
}
