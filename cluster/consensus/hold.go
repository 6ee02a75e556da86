// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"math"
	"sync"
	"time"
)

// HoldTime is how long a call of [Replica.Hold] keeps the log.
const HoldTime = 30 * time.Second

// maxHolds is the maximum number of members that can hold the log at once.
const maxHolds = 256

// holds tracks the entries that members need retained while they fetch a checkpoint. It is safe for
// concurrent use, and the zero value is ready to use.
type holds struct {
	mu   sync.Mutex
	held map[string]hold // by member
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

// lowest drops expired holds and returns the lowest held index, or MaxUint64 if there is none.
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
	// Keep a truncation that is already planned from passing the held index.
	for {
		keep := r.logs.keepFrom.Load()
		if next := r.keepFrom(); next >= keep || r.logs.keepFrom.CompareAndSwap(keep, next) {
			return
		}
	}
}

// Reach returns the range of entries that the replica can send to others. If the log is empty,
// first is 0 and last is the applied index.
func (r *Replica) Reach() (first, last uint64) {
	first, last = r.logs.bounds()
	return first, max(last, r.appliedIndex())
}
