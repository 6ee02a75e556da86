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
	// ahead is the offset of the cluster's clock from bootNow, or 0 before the first response.
	ahead time.Duration // guarded by mu
	// learned is the value of monotonicNow when ahead was last set from a leader's response, and
	// term is that leader's term.
	learned time.Duration // guarded by mu
	term    uint64        // guarded by mu
}

// learnEvery is the minimum interval between updates from the same leader. Each update calls
// bootNow, which is a system call.
const learnEvery = 20 * time.Millisecond

// learn updates the estimate from a response header.
func (c *clock) learn(h *hawserv1.Header) {
	t := h.GetMachineTime()
	if t.GetSeconds() <= 0 {
		return
	}
	now := monotonicNow()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.term == h.GetTerm() && c.term != 0 && now-c.learned < learnEvery {
		return
	}
	ahead := time.Duration(t.AsTime().UnixNano()) - bootNow()
	if h.GetNode() != h.GetLeader() {
		c.ahead = max(c.ahead, ahead)
		return
	}
	c.ahead, c.learned, c.term = ahead, now, h.GetTerm()
}

// now returns the cluster time, or the zero time before the first response.
func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ahead == 0 {
		return time.Time{}
	}
	return time.Unix(0, int64(c.ahead+bootNow())).UTC()
}
