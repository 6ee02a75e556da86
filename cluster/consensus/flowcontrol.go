// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/flowcontrol"
)

const (
	// initialRate is the assumed rate of an unmeasured link, and minRate is the lowest estimate.
	// Both are in bytes per second.
	initialRate = 1 << 20
	minRate     = 4 << 10
	// smallRPCBytes is the size below which an RPC cannot reveal a slow link, because network and
	// disk latency dominate its duration.
	smallRPCBytes = 16 << 10
	// maxLinks is the maximum number of tracked peers.
	maxLinks = 256
)

// linkRate estimates the throughput to a peer from recent RPCs. It reflects the network or the
// peer's disk, whichever is slower.
//
// Raft sends up to sixteen entries per RPC, and gives every RPC the same timeout. On a slow link
// the entries do not arrive in time, and raft would resend them forever. So the transport trims a
// batch to the size that the link can carry in a fraction of the leader lease, because heartbeats
// queue behind the batch. It also extends the timeout in proportion to the size. A linkRate is safe
// for concurrent use.
type linkRate struct {
	mu    sync.Mutex
	rate  float64
	trips flowcontrol.RoundTrip
}

// roundTrip returns the duration of the shortest recent RPC, or 0 if there was none.
func (l *linkRate) roundTrip() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.trips.Estimate()
}

func (l *linkRate) isDistant() bool { return l.roundTrip() >= flowcontrol.MinDistance }

// transferTime returns the estimated time to send n bytes.
func (l *linkRate) transferTime(n int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Duration(float64(n) / l.rate * float64(time.Second))
}

// bytesIn returns the estimated number of bytes that the link carries within d.
func (l *linkRate) bytesIn(d time.Duration) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int(l.rate * d.Seconds())
}

// fit returns the longest prefix of entries that the link can carry within d, and its size. The
// prefix includes at least the first entry.
func (l *linkRate) fit(entries []*raft.Log, d time.Duration) ([]*raft.Log, int) {
	size := 0
	for i, e := range entries {
		next := size + int(entryBytes(e))
		if i > 0 && l.transferTime(next) > d {
			return entries[:i], size
		}
		size = next
	}
	return entries, size
}

// observe updates the estimate from an RPC that carried n bytes in the duration took. A timeout
// halves the rate, and no RPC changes it by more than a factor of two. Small RPCs can raise the
// rate up to initialRate. Otherwise a peer that was briefly slow would receive small batches
// forever.
func (l *linkRate) observe(n int, took time.Duration, timedOut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trips.Observe(took, time.Now())
	measured := float64(n) / max(took, time.Microsecond).Seconds()
	switch {
	case n < smallRPCBytes && !timedOut:
		l.rate = max(l.rate, min(measured, 2*l.rate, initialRate))
	case n < smallRPCBytes:
	case timedOut:
		l.rate = max(l.rate/2, minRate)
	default:
		l.rate = max(min(measured, 2*l.rate), l.rate/2, minRate)
	}
}

// linkRates holds the linkRate of each peer. It is safe for concurrent use, and the zero value is
// ready to use.
type linkRates struct {
	mu sync.Mutex
	to map[string]*linkRate
}

func (l *linkRates) get(id string) *linkRate {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.to == nil || len(l.to) > maxLinks {
		l.to = map[string]*linkRate{}
	}
	if l.to[id] == nil {
		l.to[id] = &linkRate{rate: initialRate}
	}
	return l.to[id]
}

// peerProgress tracks the replication progress of the other members while this replica is the
// leader. Raft has the same data but does not expose it. It is safe for concurrent use.
type peerProgress struct {
	mu    sync.Mutex
	peers map[string]*PeerProgress
	// term is the last term that this replica has led, and since is the start of that leadership.
	term  uint64
	since time.Time
}

// PeerProgress is a member's replication progress, as seen by the leader.
type PeerProgress struct {
	// Match is the highest index up to which the member's log is known to match the leader's.
	Match uint64
	// Contact is when the member last answered this leader. Followed is when it last confirmed a
	// matching index. Each is zero if that never happened.
	Contact, Followed time.Time
	// committed holds the commit index and the leader's term that the last replication request
	// carried. It is zero if the member did not accept that request.
	committed entryID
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

// accepted records that a peer has accepted a replication request at the time now.
func (p *peerProgress) accepted(id string, req *raft.AppendEntriesRequest, now time.Time) {
	p.with(id, func(peer *PeerProgress) {
		peer.Contact, peer.Followed = now, now
		peer.committed = entryID{req.LeaderCommitIndex, req.Term}
	})
}

// reset clears all progress when this replica becomes the leader in a new term.
func (p *peerProgress) reset(term uint64, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.peers)
	p.term = term
	p.since = now
}

// silence returns the time for which a member has not answered the leader of term. The time before the
// election does not count, because only a leader calls the members.
func (p *peerProgress) silence(id string, term uint64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if term != p.term { // the election is so recent that reset has not been called
		return 0
	}
	if peer := p.peers[id]; peer != nil && peer.Contact.After(p.since) {
		return time.Since(peer.Contact)
	}
	return time.Since(p.since)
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

// peerPollInterval is the interval at which waitForPeer checks the peer.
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

const (
	// maxBacklog is the size in bytes of committed but unapplied entries above which a follower
	// throttles new entries.
	maxBacklog = 64 << 20
	// maxBacklogWait is the longest delay of one append. It is shorter than the leader's RPC
	// timeout.
	maxBacklogWait = time.Second
	backlogPoll    = 10 * time.Millisecond
)

// throttle delays a leader's entries while the state machine is far behind the commit index, for
// example because the engine is waiting for a slow disk. Raft keeps up to 2,048 unapplied entries
// in memory, which is half a gigabyte. A leader needs no throttle, because its proposer waits until
// its entries are applied.
//
// The wait must not happen on raft's main goroutine, because that goroutine also answers
// heartbeats. Without those answers, a leader that needs this replica for its quorum would step
// down.
func (t *transport) throttle() {
	for end := time.Now().Add(maxBacklogWait); t.receiver.Behind() && time.Now().Before(end); {
		select {
		case <-t.failStop.stopped:
			return
		case <-t.stopping:
			return
		case <-time.After(backlogPoll):
		}
	}
}

// Behind implements receiver.
func (i *inbound) Behind() bool { return i.logs.backlog() > maxBacklog }

// backlog returns the approximate size in bytes of the committed entries that a follower has not
// applied yet.
func (s *logStore) backlog() int64 {
	if s.progress.IsLeader() {
		return 0
	}
	_, last := s.bounds()
	applied, committed := s.progress.Applied(), min(s.progress.Commit(), last)
	if committed <= applied {
		return 0
	}
	return s.sizes.total(committed) - s.sizes.total(applied)
}
