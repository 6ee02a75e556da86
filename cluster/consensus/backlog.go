// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import "time"

const (
	// maxBacklog is how many bytes of committed entries a follower lets wait for its machine
	// before it takes new ones more slowly.
	maxBacklog = 64 << 20
	// maxBacklogWait bounds the wait of one append. It is below the time in which the leader
	// wants an answer.
	maxBacklogWait = time.Second
	backlogPoll    = 10 * time.Millisecond
)

// throttle delays entries of a leader while the machine is far behind what is committed, as it is
// while the engine waits for a slow disk. raft holds such entries in memory, up to 2,048 of
// them, which is half a gigabyte. A leader is slowed down by its proposer, which waits until
// its entries are applied.
//
// Raft's own goroutine must not wait: it answers heartbeats too, and a leader that needs
// this replica for its majority would step down.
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

// backlog returns about how many bytes of committed entries a follower has yet to apply.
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
