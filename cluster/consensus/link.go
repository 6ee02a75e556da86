// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// initialRate is the assumed rate of a link, in bytes a second, until a call
	// has shown it; no call shows less than minRate.
	initialRate = 1 << 20
	minRate     = 4 << 10
	// smallRPCBytes is a call that does not show how slow the link is: most of its time is
	// that of the journey and of the disk.
	smallRPCBytes = 16 << 10
	// maxLinks bounds the peers that are remembered.
	maxLinks = 256
)

// linkRate is the measured rate of the connection to a peer, by the last calls: its
// network, and its disk where that is slower.
//
// Raft sends up to sixteen entries in a call and allows each call the same time.
// On a slow link they do not arrive in that time, and raft would send the same
// ones again for ever. So a batch is cut to what the link carries in a fraction of
// the leader's lease, because heartbeats wait behind it, and a call may take
// longer the more it carries. It is safe for concurrent use.
type linkRate struct {
	mu   sync.Mutex
	rate float64
}

// transferTime returns how long n bytes are on their way.
func (l *linkRate) transferTime(n int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Duration(float64(n) / l.rate * float64(time.Second))
}

// fit returns the first of the entries, which the link carries within d, at least
// one, and their size.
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

// observe learns from a call with n bytes that took so long. A call that was given up
// halves the rate. No call changes it by more than the double. Many small calls bring
// back only the rate of an unknown link: without that, a peer that was slow for a while
// would get small batches for ever.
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

// linkRates are the links to all peers. They are safe for concurrent use; the zero
// value is ready.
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
