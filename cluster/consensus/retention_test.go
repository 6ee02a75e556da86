// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: when space becomes short, the log shrinks without new entries. That holds on a leader with a member
// that is down, and on a follower that has just restarted. Method: the log has many small entries before the
// large ones, so that the number of entries does not indicate their size.
func TestReplica_LogShrinksWhenSpaceIsShort(t *testing.T) {
	testutil.Medium(t)
	const entryBytes, entries, mib = 120 << 10, 400, 1 << 20
	var spare atomic.Int64
	spare.Store(1 << 40)
	g := newGroup(t, 3, func(c *Config) {
		c.Timeouts.Heartbeat, c.Timeouts.Lease = 5*time.Second, 5*time.Second // an election would add an entry
		c.Retention = Retention{SegmentBytes: mib, SnapshotBytes: mib, CheckEvery: 10 * time.Millisecond}
		c.SpareBytes = spare.Load
	})
	leader := g.leader()
	g.stop(g.follower(leader).id)
	g.propose(leader, 2000, 10)
	state, random := make([]byte, entryBytes), rand.NewChaCha8([32]byte{})
	for n := range uint64(entries) {
		_, _ = random.Read(state)
		data := save(t, "large", n+1, state)
		eventually(t, "propose", func() bool { return leader.replica.Propose(data) == nil })
	}
	follower := g.follower(leader)
	eventually(t, "the follower applies all entries", func() bool { return follower.count() == 2000+entries })
	g.stop(follower.id)
	g.start(follower.id)
	members := []*member{leader, follower}
	for _, m := range members {
		if got := m.replica.LogFileBytes(); got < entries*entryBytes {
			t.Fatalf("with enough space, the log of %s has %d bytes, want at least %d", m.id, got, entries*entryBytes)
		}
	}
	spare.Store(-1)
	for _, m := range members {
		eventually(t, "the log of "+m.id+" shrinks", func() bool { return m.replica.LogFileBytes() < minLogBudget+5*mib })
		if got := m.replica.LogFileBytes(); got < minLogBudget {
			t.Errorf("the log of %s has %d bytes, want at least %d", m.id, got, minLogBudget)
		}
	}
}
