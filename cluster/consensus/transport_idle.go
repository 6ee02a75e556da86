// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// The transport delays a replication request without new information for 1/idleDelayShare of the
// leader lease. It delays a heartbeat until 1/heartbeatDelayShare of the lease has passed since the
// last replication request. With the default timeouts, an idle leader contacts each follower at
// least every 170 ms. The rest of the lease still covers a stall of one second.
const (
	idleDelayShare      = 8
	heartbeatDelayShare = 6
)

// delayHeartbeat blocks while the peer accepts replication requests of term, because those requests
// have the same effect as heartbeats.
func (t *transport) delayHeartbeat(id string, term uint64) {
	for {
		left := t.heartbeatDelay - time.Since(t.peers.followedAt(id, term))
		if left <= 0 {
			return
		}
		select {
		case <-time.After(left):
		case <-t.stopping:
			return
		case <-t.failStop.stopped:
			return
		}
	}
}

// followedAt returns when the peer last accepted a replication request of term. It returns the zero
// time if the last request failed or belongs to another term.
func (p *peerProgress) followedAt(id string, term uint64) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if peer := p.peers[id]; peer != nil && peer.committed.term == term {
		return peer.Followed
	}
	return time.Time{}
}

// delayIfIdle delays a request that has neither entries nor a commit index that the peer lacks.
// Raft sends such a request after every commit timeout, and cannot change that timeout while it
// runs.
//
// The delay ends as soon as the log grows. The request then carries the new entry, so that the first
// write after a pause does not wait for the round trip of an empty request.
func (t *transport) delayIfIdle(id string, args *raft.AppendEntriesRequest) {
	if len(args.Entries) > 0 || args.LeaderCommitIndex != args.PrevLogEntry || !t.peers.knowsCommit(id, args.Term, args.PrevLogEntry) {
		return
	}
	timer := time.NewTimer(t.idleDelay)
	defer timer.Stop()
	select {
	case <-t.receiver.Appended(args.PrevLogEntry):
		// An entry of another term was written by a newer leader, and this request must not carry it.
		if next := t.receiver.Entry(args.PrevLogEntry + 1); next != nil && next.Term == args.Term {
			args.Entries = []*raft.Log{next}
		}
	case <-timer.C:
	case <-t.stopping:
	case <-t.failStop.stopped:
	}
}

// knowsCommit reports whether the peer has confirmed to the leader of term that the entry at index
// is committed.
func (p *peerProgress) knowsCommit(id string, term, index uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	peer := p.peers[id]
	return peer != nil && index > 0 && peer.committed == entryID{index, term}
}

// Appended implements receiver.
func (i *inbound) Appended(after uint64) <-chan struct{} { return i.logs.appended(after) }

// Entry implements receiver.
func (i *inbound) Entry(index uint64) *raft.Log {
	var entry raft.Log
	if i.logs.get(index, &entry) != nil {
		return nil
	}
	return &entry
}

// appended returns a channel that is closed at the next append, or is already closed if the log has
// an entry after the given index.
func (s *logStore) appended(after uint64) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last > after {
		done := make(chan struct{})
		close(done)
		return done
	}
	if s.nextAppend == nil {
		s.nextAppend = make(chan struct{})
	}
	return s.nextAppend
}
