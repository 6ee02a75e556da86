// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"sync"
	"time"
)

// peerProgress tracks the replication progress of the other members while this replica is the
// leader. Raft has the same data but does not expose it. It is safe for concurrent use.
type peerProgress struct {
	mu    sync.Mutex
	peers map[string]*PeerProgress
}

// PeerProgress is a member's replication progress, as seen by the leader.
type PeerProgress struct {
	// Match is the highest index up to which the member's log is known to match the leader's.
	Match uint64
	// Contact is when the member last answered this leader. Followed is when it last confirmed a
	// matching index. Each is zero if that never happened.
	Contact, Followed time.Time
}

func (p *peerProgress) with(id string, f func(*PeerProgress)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.peers == nil {
		p.peers = map[string]*PeerProgress{}
	}
	peer := p.peers[id]
	if peer == nil {
		peer = &PeerProgress{}
		p.peers[id] = peer
	}
	f(peer)
}

func (p *peerProgress) matched(id string, index uint64, now time.Time) {
	p.with(id, func(peer *PeerProgress) {
		peer.Match, peer.Contact = max(peer.Match, index), now
		if index > 0 { // not a heartbeat
			peer.Followed = now
		}
	})
}

// reset clears all progress when this replica becomes the leader in a new term.
func (p *peerProgress) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.peers)
}

// all returns a copy of the progress of all peers.
func (p *peerProgress) all() map[string]PeerProgress {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := make(map[string]PeerProgress, len(p.peers))
	for id, peer := range p.peers {
		out[id] = *peer
	}
	return out
}

// peerPollInterval is how often waitForPeer checks the peer.
const peerPollInterval = 25 * time.Millisecond

// waitForPeer waits until peer id answers heartbeats again, and then returns true. It returns false
// if raft is no longer the leader in term, the peer is no longer a member, or the transport stops.
//
// After several failed RPCs, raft retries only every ten seconds. If the returning member is needed
// for a quorum, as in a rolling restart, writes would stall for that long.
func (t *transport) waitForPeer(id string, term uint64) bool {
	failed := time.Now()
	tick := time.NewTicker(peerPollInterval)
	defer tick.Stop()
	for t.receiver.SendsTo(id, term) {
		if t.peers.all()[id].Contact.After(failed) {
			return true
		}
		select {
		case <-t.stopping:
			return false
		case <-t.failStop.stopped:
			return false
		case <-tick.C:
		}
	}
	return false
}

// SendsTo implements receiver.
func (i *inbound) SendsTo(id string, term uint64) bool {
	r := (*Replica)(i)
	_, member := r.member(id)
	return member && r.isLeading() && r.Term() == term
}
