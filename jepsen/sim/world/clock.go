// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"sync"
	"time"

	"github.com/hawserdb/hawser/jepsen/sim/goruntime"
)

// clock is the wall clock of one machine. It does not depend on the monotonic clock, which the group of a process has.
type clock struct {
	mu sync.Mutex
	// At the virtual time since, the clock was ahead by offset. It gains drift seconds each second.
	since  time.Time
	offset time.Duration
	drift  float64
}

func (c *clock) aheadLocked() time.Duration {
	return c.offset + time.Duration(c.drift*float64(goruntime.Now().Sub(c.since)))
}

// Now returns what the clock shows.
func (c *clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return goruntime.Now().Add(c.aheadLocked())
}

// set makes the clock jump to an offset and drift from there. It returns what sets the clock back to how it ran.
func (c *clock) set(offset time.Duration, drift float64) (undo func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wasAhead, drifted := c.aheadLocked(), c.drift
	c.since, c.offset, c.drift = goruntime.Now(), offset, drift
	return func() { c.set(wasAhead, drifted) }
}
