// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"
)

// Claim: followers store an entry while the leader is still writing it, and no replica commits or
// applies the entry until the leader has synced it. If the leader loses the entry instead, the next
// leader commits it, and the old leader rejoins with its shorter log.
func TestFeed_CommitsAfterTheLeadersSync(t *testing.T) {
	t.Parallel()
	for call, outcome := range map[string]error{"sync": nil, "write": errors.New("the disk lost power")} {
		t.Run(call, func(t *testing.T) {
			t.Parallel()
			var stalled atomic.Value
			release := make(chan error)
			defer close(release)
			g := newGroup(t, 3, func(c *Config) {
				c.Timeouts.Heartbeat, c.Timeouts.Lease = 2*time.Second, 2*time.Second
				c.FS = hooked(func(made string, _ int) error {
					if made == call && stalled.CompareAndSwap(c.ID, "") {
						return <-release
					}
					return nil
				})
			})
			leader := g.leader()
			g.propose(leader, 1, 100)
			last, term := leader.replica.LastIndex(), leader.replica.Term()
			peers := &leader.replica.trans.peers
			for id, m := range g.members {
				eventually(t, id+" is up to date", func() bool { return m == leader || peers.knowsCommit(id, term, last) })
			}
			stalled.Store(leader.id)
			if err := leader.replica.Propose(command(t, "early", 1, 100)); err != nil {
				t.Fatal(err)
			}
			for id, m := range g.members {
				eventually(t, id+" stores the entry", func() bool { return m == leader || m.replica.LastIndex() > last })
			}
			storedAt := time.Now()
			for id, m := range g.members {
				eventually(t, id+" answers again", func() bool { return m == leader || peers.all()[id].Contact.After(storedAt) })
			}
			for id, m := range g.members {
				if s := m.replica.Stats(); s.CommitIndex > last || s.AppliedIndex > last {
					t.Errorf("%s is past entry %d, the last one on the leader's disk: %+v", id, last, s)
				}
			}
			if release <- outcome; outcome != nil {
				eventually(t, "the leader stops", func() bool { return leader.halted() != nil })
				g.kill(leader.id)
				g.start(leader.id)
			}
			follower := g.follower(leader)
			eventually(t, "the entry is applied", func() bool { return follower.count() == 2 })
			g.same(follower)
		})
	}
}
