// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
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
	mu   sync.Mutex
	rate float64
}

// transferTime returns the estimated time to send n bytes.
func (l *linkRate) transferTime(n int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Duration(float64(n) / l.rate * float64(time.Second))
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
