// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"sync"
	"time"
)

// clusterTime returns this node's estimate of the cluster's time. Followers learn the time only
// from log entries, so in an idle cluster a follower advances it with its local clock.
func (n *Node) clusterTime() time.Time {
	if !n.built.Load() {
		return n.machine.Info().Time
	}
	if n.Leads() {
		return n.now()
	}
	return n.idle.now(n.machine.Info().Time)
}

// idleClock estimates the cluster's time while nothing is written, by extrapolating from the latest
// time in the log.
type idleClock struct {
	mu sync.Mutex // guards the fields below
	// logTime is the latest time in the log, and seenAt is when this node first saw it.
	logTime, seenAt time.Time
}

func (i *idleClock) now(logTime time.Time) time.Time {
	i.mu.Lock()
	defer i.mu.Unlock()
	if !logTime.Equal(i.logTime) {
		i.logTime, i.seenAt = logTime, time.Now()
	}
	return logTime.Add(time.Since(i.seenAt))
}

// now returns the running cluster clock on the leader, and the time of the last applied entry on
// other nodes.
func (n *Node) now() time.Time {
	if n.Leads() {
		return time.Unix(0, n.clock.Stamp())
	}
	return n.machine.Info().Time
}
