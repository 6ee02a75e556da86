// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"sync"
	"time"
)

// clusterTime is the cluster's clock as far as this node knows it. An idle cluster tells its other
// nodes no time, so that there it goes on by this machine's clock.
func (n *Node) clusterTime() time.Time {
	if !n.built.Load() {
		return n.machine.Info().Time
	}
	if n.Leads() {
		return n.now()
	}
	return n.idle.now(n.machine.Info().Time)
}

// idleClock goes on from the newest time that the log has told.
type idleClock struct {
	mu sync.Mutex // guards what follows
	// logTime is the newest time, at is when this node saw it first.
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

// now is the cluster's clock as this node knows it: it runs here while the node
// leads.
func (n *Node) now() time.Time {
	if n.Leads() {
		return time.Unix(0, n.clock.Stamp())
	}
	return n.machine.Info().Time
}
