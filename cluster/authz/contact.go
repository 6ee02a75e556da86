// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"sync"
	"time"
)

// contact knows whether others may have newer rules than the node. A process that stood still or has
// just started knows neither that there are some nor that it is cut off, and has to find out.
type contact struct {
	hasLeader func() bool

	mu sync.Mutex // guards what follows
	// caughtUp is the newest time at which the node had all that the cluster had, zero for none.
	caughtUp time.Time
	// looked is when the node last looked for a leader, and alone since when it has found none: zero
	// while there is one.
	looked, alone time.Time
}

// catchUp notes that the node has all that the cluster had at a time.
func (c *contact) catchUp(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at.After(c.caughtUp) {
		c.caughtUp = at
	}
}

// look looks for a leader, and reports whether there is one that the node has been behind for maxBehind.
func (c *contact) look() (lags bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lookLocked() && time.Since(c.caughtUp) > maxBehind
}

func (c *contact) lookLocked() (hasLeader bool) {
	now := time.Now()
	hasLeader = c.hasLeader()
	switch {
	case hasLeader:
		c.alone = time.Time{}
	case c.alone.IsZero(), now.Sub(c.looked) > maxBehind: // it stood still meanwhile
		c.alone = now
	}
	c.looked = now
	return hasLeader
}

// isBehind reports whether the node has to ask before it decides by the rules that it has: it has not
// heard for maxBehind whether they are the newest, nor looked in vain for a leader for as long.
func (c *contact) isBehind() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.caughtUp) <= maxBehind {
		return false
	}
	return c.lookLocked() || time.Since(c.alone) < maxBehind
}

// isNew reports whether the node knows a leader and has not caught up with one since it was started. It
// may not even have heard that rules are enforced.
func (c *contact) isNew() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.caughtUp.IsZero() && c.hasLeader()
}
