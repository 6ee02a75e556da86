// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"sync"
	"time"
)

// peerProgress is how far the other members' logs agree with ours, as learned
// while leading. raft knows it but does not tell. Safe for concurrent use.
type peerProgress struct {
	mu    sync.Mutex
	peers map[string]*PeerProgress
}

// PeerProgress is a leader's knowledge of another member.
type PeerProgress struct {
	// Match is the index up to which its log is known to equal ours.
	Match uint64
	// Contact is when it answered a call of this leader last, and Followed when one
	// that showed where its log agrees with ours; zero if it never did.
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

// reset forgets all, at the start of a new term of leadership.
func (p *peerProgress) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.peers)
}

// all returns a copy.
func (p *peerProgress) all() map[string]PeerProgress {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := make(map[string]PeerProgress, len(p.peers))
	for id, peer := range p.peers {
		out[id] = *peer
	}
	return out
}

// peerPollInterval is how often a call that waits for a peer looks for it.
const peerPollInterval = 25 * time.Millisecond

// waitForPeer waits until peer id answers heartbeats again and reports whether it does,
// and whether raft still leads in term and sends to it.
//
// After some failed calls raft tries again only every ten seconds. Where the
// member that returns is needed for a majority, as in a rolling restart, writes
// would wait for as long.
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
