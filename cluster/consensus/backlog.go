// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import "time"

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
// Raft's main goroutine must not do the waiting. It also answers heartbeats, and a leader that
// needs this replica for its quorum would step down.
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
