// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// The transport delays a request only if the request merely repeats a commit index that the peer
// has confirmed. An append to the log ends the delay, and the request then carries the new entry
// unless another leader wrote that entry.
func TestTransport_DelaysIdleRequests(t *testing.T) {
	const delay, appendAfter = time.Second, time.Millisecond
	idle := raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 7, LeaderCommitIndex: 7}
	for name, c := range map[string]struct {
		request  raft.AppendEntriesRequest
		appended *raft.Log
		waits    time.Duration
		entries  int
	}{
		"idle":                    {request: idle, waits: delay},
		"append":                  {request: idle, appended: &raft.Log{Index: 8, Term: 3}, waits: appendAfter, entries: 1},
		"append of a new leader":  {request: idle, appended: &raft.Log{Index: 8, Term: 4}, waits: appendAfter},
		"heartbeat":               {request: raft.AppendEntriesRequest{Term: 3}},
		"new commit index":        {request: raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 8, LeaderCommitIndex: 8}},
		"entry awaits its commit": {request: raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 8, LeaderCommitIndex: 7}},
		"new term":                {request: raft.AppendEntriesRequest{Term: 4, PrevLogEntry: 7, LeaderCommitIndex: 7}},
		"entries":                 {request: raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 7, LeaderCommitIndex: 7, Entries: []*raft.Log{{}}}, entries: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := &fakeReceiver{appended: make(chan struct{}), entry: c.appended}
				tr := &transport{idleDelay: delay, receiver: log, failStop: &failStop{}}
				tr.peers.with("n2", func(p *PeerProgress) { p.committed = entryID{7, 3} })
				if c.appended != nil {
					time.AfterFunc(appendAfter, func() { close(log.appended) })
				}
				began := time.Now()
				tr.delayIfIdle("n2", &c.request)
				if waited := time.Since(began); waited != c.waits || len(c.request.Entries) != c.entries {
					t.Errorf("waited %v and has %d entries, want %v and %d", waited, len(c.request.Entries), c.waits, c.entries)
				}
			})
		})
	}
}

// A heartbeat waits only while the peer accepts replication requests of the heartbeat's term.
func TestTransport_DelaysHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := &transport{heartbeatDelay: time.Second, failStop: &failStop{}}
		accept := func() {
			tr.peers.with("n2", func(p *PeerProgress) { p.committed, p.Followed = entryID{7, 3}, time.Now() })
		}
		accept()
		time.AfterFunc(time.Second/2, accept)
		began := time.Now()
		tr.delayHeartbeat("n2", 4)
		tr.delayHeartbeat("n3", 3)
		if waited := time.Since(began); waited != 0 {
			t.Errorf("heartbeats of another term and to another peer waited %v", waited)
		}
		tr.delayHeartbeat("n2", 3)
		if waited, want := time.Since(began), 3*time.Second/2; waited != want {
			t.Errorf("the heartbeat waited %v, want %v", waited, want)
		}
	})
}

// Writes after a pause reach all replicas, and so does their commit.
func TestReplica_WritesAfterIdlePeriods(t *testing.T) {
	g := newGroup(t, 3, nil)
	for range 5 {
		leader := g.leader()
		g.propose(leader, 1, 100)
		for id := range g.members {
			eventually(t, id+" confirms the commit", func() bool {
				r := leader.replica
				return id == leader.id || !r.IsLeader() || r.trans.peers.knowsCommit(id, r.Term(), r.LastIndex())
			})
		}
		g.same(leader)
	}
}
