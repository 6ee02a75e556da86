// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"sync"
	"time"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// clock estimates the cluster's clock from the times in responses. The leader's time is
// authoritative; another node's time may be stale. It is safe for concurrent use.
type clock struct {
	mu sync.Mutex
	// offset is the offset of the cluster's clock from bootNow, or 0 before the first response.
	offset time.Duration // guarded by mu
	// updated is the value of monotonicNow when ahead was last set from a leader's response, and
	// term is that leader's term.
	updated time.Duration // guarded by mu
	term    uint64        // guarded by mu
}

// clockSyncInterval is the minimum interval between updates from the same leader. Each update calls
// bootNow, which is a system call.
const clockSyncInterval = 20 * time.Millisecond

// update updates the estimate from a response header.
func (c *clock) update(h *hawserv1.Header) {
	t := h.GetMachineTime()
	if t.GetSeconds() <= 0 {
		return
	}
	now := monotonicNow()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.term == h.GetTerm() && c.term != 0 && now-c.updated < clockSyncInterval {
		return
	}
	ahead := time.Duration(t.AsTime().UnixNano()) - bootNow()
	if h.GetNode() != h.GetLeader() {
		c.offset = max(c.offset, ahead)
		return
	}
	c.offset, c.updated, c.term = ahead, now, h.GetTerm()
}

// now returns the cluster time, or the zero time before the first response.
func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.offset == 0 {
		return time.Time{}
	}
	return time.Unix(0, int64(c.offset+bootNow())).UTC()
}
