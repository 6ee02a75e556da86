// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"sync"
	"time"
)

const (
	// idleAfter is the time since the last commit after which background work stops pausing.
	idleAfter = 50 * time.Millisecond
	// A pause is at most maxPauseFactor times the duration of the work, and at most maxPause.
	maxPauseFactor = 4
	maxPause       = 100 * time.Millisecond
	// smoothing is the window of the moving average, in commits. baselineDoubling is the time in
	// which the baseline may double.
	smoothing        = 16
	baselineDoubling = time.Minute
)

// Pacer tracks a node's commit latency and computes pauses for background work. It is safe for
// concurrent use, and the zero value is ready to use.
type Pacer struct {
	mu   sync.Mutex
	last time.Time
	// recent is the moving average of commit latency. baseline is the minimum of recent, and drifts
	// upward over time.
	recent, baseline time.Duration
	// shortest is the minimum of the recent commits.
	shortest RoundTrip
	// isCommitting is set between BeginCommit and Committed.
	isCommitting bool
}

// BeginCommit records that the node has begun to write a small log entry. The node counts as busy until
// it calls Committed, however slow its disk is.
func (p *Pacer) BeginCommit() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isCommitting = true
}

// Committed records the time taken to write and sync a small log entry.
func (p *Pacer) Committed(took time.Duration) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.recent == 0 {
		p.recent, p.baseline = took, took
	}
	p.recent += (took - p.recent) / smoothing
	if !p.last.IsZero() {
		p.baseline += time.Duration(float64(p.baseline) * min(1, now.Sub(p.last).Seconds()/baselineDoubling.Seconds()))
	}
	p.baseline = min(p.baseline, p.recent)
	p.last = now
	p.shortest.Observe(took, now)
	p.isCommitting = false
}

// SyncTime returns the moving average of the times passed to Committed.
func (p *Pacer) SyncTime() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.recent
}

// SyncLatency returns the shortest of the recent times passed to Committed, or 0 before the first. Unlike
// SyncTime, it does not grow when other writes use up the disk's bandwidth.
func (p *Pacer) SyncLatency() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.shortest.Estimate()
}

// IsBusy reports whether the node is committing or has recently committed a small log entry, such as a save.
func (p *Pacer) IsBusy() bool { return p.Pause(time.Nanosecond) > 0 }

// Pause returns how long to pause after background work of duration took. A nil Pacer returns 0.
func (p *Pacer) Pause(took time.Duration) time.Duration {
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.isCommitting && time.Since(p.last) > idleAfter {
		return 0
	}
	share := 1.0
	if p.baseline > 0 {
		share = min(max(1, float64(p.recent)/float64(p.baseline)), maxPauseFactor)
	}
	return min(time.Duration(share*float64(took)), maxPause)
}
