// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"sync"
	"time"
)

const (
	// idleAfter is the time without a commit after which background work need not rest.
	idleAfter = 50 * time.Millisecond
	// maxShare is the most that work rests, in times that it took, maxRest in all.
	maxShare = 4
	maxRest  = 100 * time.Millisecond
	// smooth is how many commits make up what they take of late, forget the time in which
	// what they usually take may double.
	smooth = 16
	forget = time.Minute
)

// Pacer knows how long the commits of a node take and tells background work how long to
// rest. It is safe for concurrent use; the zero value is ready.
type Pacer struct {
	mu   sync.Mutex
	last time.Time
	// recent is what commits take of late, usual the least that recent was, or a little more
	// the longer that is ago.
	recent, usual time.Duration
}

// Committed notes that a short entry was written to the log and synced, which took so long.
func (p *Pacer) Committed(took time.Duration) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.recent == 0 {
		p.recent, p.usual = took, took
	}
	p.recent += (took - p.recent) / smooth
	if !p.last.IsZero() {
		p.usual += time.Duration(float64(p.usual) * min(1, now.Sub(p.last).Seconds()/forget.Seconds()))
	}
	p.usual = min(p.usual, p.recent)
	p.last = now
}

// IsBusy reports whether short entries are being committed.
func (p *Pacer) IsBusy() bool { return p.Rest(time.Nanosecond) > 0 }

// Rest returns how long to rest after background work that took so long. A nil Pacer has nothing
// to rest for.
func (p *Pacer) Rest(took time.Duration) time.Duration {
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last.IsZero() || time.Since(p.last) > idleAfter {
		return 0
	}
	share := 1.0
	if p.usual > 0 {
		share = min(max(1, float64(p.recent)/float64(p.usual)), maxShare)
	}
	return min(time.Duration(share*float64(took)), maxRest)
}
