// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"sync"
	"time"
)

// freshness tracks whether the cluster may have newer rules than this node. A process that was
// paused or has just started knows neither that nor whether it is partitioned, and must find out.
type contact struct {
	hasLeader func() bool

	mu sync.Mutex // guards what follows
	// caughtUp is the latest time at which the node was up to date with the cluster, or zero.
	caughtUp time.Time
	// lastCheck is when the node last checked for a leader. leaderlessSince is when it first found
	// none, or zero while there is one.
	looked, alone time.Time
}

// catchUp records that the node was up to date at the given time.
func (c *contact) catchUp(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at.After(c.caughtUp) {
		c.caughtUp = at
	}
}

// check checks for a leader, and reports whether there is one and the node has been behind it for
// longer than maxBehind.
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
	case c.alone.IsZero(), now.Sub(c.looked) > maxBehind: // the process was paused meanwhile
		c.alone = now
	}
	c.looked = now
	return hasLeader
}

// isBehind reports whether the node must confirm its rules before using them. That is the case if
// it has not confirmed them for maxBehind, unless it has also found no leader for that long.
func (c *contact) isBehind() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.caughtUp) <= maxBehind {
		return false
	}
	return c.lookLocked() || time.Since(c.alone) < maxBehind
}

// isNew reports whether the node knows a leader but has not caught up since it started. Such a node
// may not even know that rules are enforced.
func (c *contact) isNew() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.caughtUp.IsZero() && c.hasLeader()
}
