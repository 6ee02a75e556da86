// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"sync"

	"github.com/hashicorp/raft"
)

// announcer sends followers the commit of an entry at once. Raft itself sends the commit index with
// the next entries, or after [Timeouts].Commit.
//
// An announcement is an ordinary AppendEntries request without entries. Its previous entry is the
// committed entry, so a follower commits nothing that it has not matched with this leader.
type announcer struct {
	mu sync.Mutex // guards the fields below
	// entry is the newest committed entry, which must be announced to the followers.
	entry entryID
	// sent holds, for each follower, the index of the last commit that was announced to it. busy
	// holds the followers with an announcement in flight, which get no second one.
	sent map[string]uint64
	busy map[string]bool
}

// Announce makes the followers apply a committed entry without delay. It does not block, and does
// nothing unless this replica is the leader of the entry's term.
func (r *Replica) Announce(index, term uint64) {
	a := &r.trans.announcer
	a.mu.Lock()
	if a.entry.term != term {
		a.sent = map[string]uint64{}
	}
	a.entry = entryID{index, term}
	a.mu.Unlock()
	for id, peer := range r.trans.peers.all() {
		r.trans.announce(id, peer.Match)
	}
}

// announce reports the newest committed entry to a follower, unless the follower lacks that entry
// or was already notified. The follower's log is known to match the leader's up to the index match.
func (t *transport) announce(id string, match uint64) {
	a := &t.announcer
	a.mu.Lock()
	defer a.mu.Unlock()
	e := a.entry
	if e.index > match || e.index <= a.sent[id] || a.busy[id] {
		return
	}
	if a.busy == nil {
		a.busy = map[string]bool{}
	}
	a.sent[id], a.busy[id] = e.index, true
	t.ownRequests.start(func() {
		if t.failStop.Err() == nil && t.receiver.SendsTo(id, e.term) {
			req := t.requestAfter(e, e.index)
			// Raft's next request has the same effect, so the outcome does not matter.
			_ = t.NetworkTransport.AppendEntries(raft.ServerID(id), raft.ServerAddress(id), &req, &raft.AppendEntriesResponse{})
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.busy, id)
	})
}
