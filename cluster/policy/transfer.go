// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"slices"
	"time"
)

// SlowAppend is the append latency at which a node's log is too slow for it to lead.
const SlowAppend = 500 * time.Millisecond

const (
	// transferThreshold is the time for which a command must be pending before the leader counts as
	// degraded. A disk stall of one second does not reach it.
	transferThreshold = 2 * time.Second
	// Large commands may also take their transfer time at minCommitRate bytes per second, up to
	// maxTransferTime. That rate is half of what a link of 2 Mbit/s carries to two followers.
	minCommitRate   = 64 << 10
	maxTransferTime = 5 * time.Second
	// minLeaderDuration is the min time that a node leads before a transfer, so that leadership does
	// not keep rotating while all nodes are degraded.
	minLeaderDuration = 3 * time.Second
	// A voter counts as reachable if it answered within freshContact. If gossip, which has other
	// routes, sees it alive, the limit is gossipedContact.
	freshContact, gossipedContact = 5 * time.Second, time.Minute
)

// LeaderStats holds a leader's measurements of itself and of the other voters.
type LeaderStats struct {
	// Leading is the time since the node became leader. Waiting is the age of its oldest in-flight
	// command.
	Leading, Waiting time.Duration
	// WaitingBytes is the size of the entries that had to reach the other voters in that time.
	WaitingBytes int
	// Pending is like Waiting, but includes the time that the command was queued before.
	Pending time.Duration
	// Append is the append latency of the leader's log.
	Append time.Duration
	// Voters is the number of voters, including the leader.
	Voters int
	Others []Successor
}

// HasSlowDisk reports whether the log of any voter, including the leader, is too slow for it to lead.
func (t LeaderStats) HasSlowDisk() bool {
	return t.Append >= SlowAppend || slices.ContainsFunc(t.Others, func(s Successor) bool { return s.Append >= SlowAppend })
}

// threshold returns the wait from which the leader counts as degraded. Uploads that fill a thin link
// would slow any other leader too.
func (t LeaderStats) threshold() time.Duration {
	if t.Append >= SlowAppend {
		return transferThreshold
	}
	transfer := time.Duration(t.WaitingBytes) * time.Second / minCommitRate
	return transferThreshold + min(transfer, maxTransferTime)
}

// Successor describes another voter, which could take over leadership.
type Successor struct {
	ID string
	// Contact is the time since the voter last answered.
	Contact time.Duration
	// Alive is set if gossip sees the voter.
	Alive bool
	// LastIndex is the index of the last entry in the member's log.
	LastIndex uint64
	// Append is the append latency of the node's log.
	Append time.Duration
}

// TransferTarget decides whether a degraded leader should transfer leadership. That is the case if its
// disk or its network is slow and the other voters would do better without it. TransferTarget returns the
// most up-to-date healthy voter, which should campaign immediately, and a reason. It returns "" if
// the leader should continue. Raft alone keeps any leader whose heartbeats arrive, however slow it
// is (hashicorp/raft#503 is the extreme case).
func TransferTarget(t LeaderStats) (to, reason string) {
	// A command waits for the previous append and then for its own. Any further time in the queue
	// means overload, which another leader would have too.
	waited := max(t.Waiting, min(t.Pending, 2*t.Append))
	if waited < t.threshold() || t.Leading < minLeaderDuration {
		return "", ""
	}
	well, furthest := 0, uint64(0)
	for _, s := range t.Others {
		reached := s.Contact <= freshContact || s.Alive && s.Contact <= gossipedContact
		if !reached || s.Append >= SlowAppend {
			continue
		}
		well++
		if to == "" || s.LastIndex > furthest {
			to, furthest = s.ID, s.LastIndex
		}
	}
	if well <= t.Voters/2 { // the healthy voters are not a majority without this node
		return "", ""
	}
	why := "the network to the other voters is slow"
	if t.Append >= SlowAppend {
		why = fmt.Sprintf("the leader takes %v to write a log entry", t.Append.Round(time.Millisecond))
	}
	return to, fmt.Sprintf("a command has waited for %v, and %s", waited.Round(time.Millisecond), why)
}
