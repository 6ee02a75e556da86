// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"testing"
	"time"
)

// Claim: followers apply an announced entry without waiting for raft's commit timeout, which is an
// hour here.
func TestAnnounce(t *testing.T) {
	g := newGroup(t, 3, func(c *Config) { c.Timeouts.Commit = time.Hour })
	leader := g.leader()
	g.propose(leader, 1, 10)
	index, term := leader.machine.Applied()
	leader.replica.Announce(index, term)
	g.same(leader)
}
