// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"sync"
	"time"
)

// freshness tracks whether the cluster may have newer rules than this node. A process that was
// paused or has just started does not know whether its rules are stale or whether it is
// partitioned, so it must ask the cluster.
type freshness struct {
	hasLeader func() bool

	mu sync.Mutex // guards the fields below
	// caughtUp is the latest time at which the node was up to date with the cluster, or zero.
	caughtUp time.Time
	// lastCheck is when the node last checked for a leader. leaderlessSince is when the node first
	// found no leader, or zero while it knows a leader.
	lastCheck, leaderlessSince time.Time
}

// catchUp records that the node was up to date at the given time.
func (c *freshness) catchUp(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at.After(c.caughtUp) {
		c.caughtUp = at
	}
}

// check reports whether the node knows a leader but has not been up to date with that leader for
// longer than maxBehind.
func (c *freshness) check() (lags bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.checkLocked() && time.Since(c.caughtUp) > maxBehind
}

func (c *freshness) checkLocked() (hasLeader bool) {
	now := time.Now()
	hasLeader = c.hasLeader()
	switch {
	case hasLeader:
		c.leaderlessSince = time.Time{}
	case c.leaderlessSince.IsZero(), now.Sub(c.lastCheck) > maxBehind: // the process was paused meanwhile
		c.leaderlessSince = now
	}
	c.lastCheck = now
	return hasLeader
}

// isBehind reports whether the node must confirm that its rules are current before it uses them.
// The node must do so if its last confirmation is older than maxBehind. A node that has found no
// leader for maxBehind is exempt.
func (c *freshness) isBehind() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.caughtUp) <= maxBehind {
		return false
	}
	return c.checkLocked() || time.Since(c.leaderlessSince) < maxBehind
}

// isNew reports whether the node knows a leader but has not caught up since it started. Such a node
// may not even know that rules are enforced.
func (c *freshness) isNew() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.caughtUp.IsZero() && c.hasLeader()
}
