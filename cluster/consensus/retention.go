// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"math"
	"sync"
	"time"
)

// keepFrom returns the index of the first log entry that must be kept. A leader also keeps the
// newest entry that all members have, because raft needs the entry before the first one that it
// sends. Any replica also keeps the entries that a member has reserved with [Replica.Hold] while it
// fetches a checkpoint.
//
// Only such a reservation may exceed the disk's budget. It ends soon, and without it a member could
// fetch checkpoints forever.
func (r *Replica) keepFrom() uint64 {
	sizes, retention, budget := &r.logs.sizes, r.cfg.Retention, r.logBudget()
	keep := sizes.from(min(retention.KeepBytes, budget))
	if r.isLeading() {
		keep = min(keep, max(r.minMatchIndex(), sizes.from(min(retention.KeepBehindBytes, budget))))
	}
	return min(keep, max(r.holds.lowest(time.Now()), sizes.from(retention.KeepBehindBytes)))
}

// minLogBudget is the log that a replica keeps on a full disk, so that a member with a short lag needs no
// checkpoint.
const minLogBudget = 32 << 20

// logBudget returns the size of the log that the disk can afford.
//
// Invariant: the log takes at most half of the space that all other files leave above the reserve. It thus
// shrinks before the node refuses saves, and the other half absorbs the store's growth until the next
// truncation.
func (r *Replica) logBudget() int64 {
	if r.cfg.SpareBytes == nil {
		return math.MaxInt64
	}
	// The log grows between two snapshots, and its first and last segments are partly unused.
	overhead := r.cfg.Retention.SnapshotBytes + 2*r.cfg.Retention.SegmentBytes
	return max((r.cfg.SpareBytes()+r.logs.bytesBefore(math.MaxUint64)-overhead)/2, minLogBudget)
}

// removableBytes returns the size of the applied entries that the log no longer needs to keep.
func (r *Replica) removableBytes() int64 {
	return r.logs.bytesBefore(min(r.keepFrom(), r.appliedIndex()))
}

// maxStandbySilence is the time for which a leader keeps the log for a standby that does not answer. Such
// a standby may stay a member indefinitely, and fetches a checkpoint when it returns.
const maxStandbySilence = time.Minute

// minMatchIndex returns the lowest match index of all members, or 0 if any is unknown. It ignores silent
// standbys.
func (r *Replica) minMatchIndex() uint64 {
	peers := r.trans.peers.all()
	_, lowest := r.logs.bounds()
	for _, s := range r.Configuration().Servers {
		isSilentStandby := !s.Voter && r.trans.peers.silence(s.ID, r.Term()) > maxStandbySilence
		if s.ID != r.cfg.ID && !isSilentStandby {
			lowest = min(lowest, peers[s.ID].Match)
		}
	}
	return lowest
}

// HoldTime is the time for which one call of [Replica.Hold] keeps log entries from being truncated.
const HoldTime = 30 * time.Second

// maxHolds is the maximum number of members for which this replica retains log entries at once.
const maxHolds = 256

// holds tracks the log entries that must not be truncated, because members need them after fetching
// a checkpoint. It is safe for concurrent use, and the zero value is ready to use.
type holds struct {
	mu   sync.Mutex
	held map[string]hold // keyed by member ID
}

type hold struct {
	from  uint64
	until time.Time
}

func (h *holds) set(member string, held hold) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.held == nil {
		h.held = map[string]hold{}
	}
	if _, known := h.held[member]; known || len(h.held) < maxHolds {
		h.held[member] = held
	}
}

// lowest returns the lowest log index that a member has asked this replica to retain, or MaxUint64
// if there is none. It first drops the requests that have expired.
func (h *holds) lowest(now time.Time) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	lowest := uint64(math.MaxUint64)
	for member, held := range h.held {
		if now.After(held.until) {
			delete(h.held, member)
			continue
		}
		lowest = min(lowest, held.from)
	}
	return lowest
}

// Hold retains the log from index on for [HoldTime], on behalf of a member that is fetching a
// checkpoint. Index 0 retains the whole log. A later call for the same member replaces the earlier
// one. The retained log is limited by KeepBehindBytes, as for any lagging member. Hold also works
// on a follower, which may become the leader.
func (r *Replica) Hold(member string, index uint64) {
	first, _ := r.logs.bounds()
	r.holds.set(member, hold{from: max(first, index), until: time.Now().Add(HoldTime)})
	// If a truncation is already planned, make sure that it keeps the entries that the member has
	// asked for.
	for {
		keep := r.logs.keepFrom.Load()
		if next := r.keepFrom(); next >= keep || r.logs.keepFrom.CompareAndSwap(keep, next) {
			return
		}
	}
}
