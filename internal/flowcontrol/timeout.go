// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"sync"
	"time"
)

const (
	// minTimeout and maxTimeout bound the adaptive timeout.
	minTimeout = 500 * time.Millisecond
	maxTimeout = 4 * time.Second
)

// AdaptiveTimeout is an adaptive timeout based on one node's response times. The zero value is ready to
// use, and it is safe for concurrent use.
type AdaptiveTimeout struct {
	mu              sync.Mutex
	mean, deviation time.Duration
}

// Answered records the latency of a response.
func (p *AdaptiveTimeout) Answered(after time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	off := after - p.mean
	p.mean += off / 8
	p.deviation += (off.Abs() - p.deviation) / 4
}

// Missed records that a call timed out after limit, which doubles the timeout. Of several
// concurrent calls, only the first has an effect.
func (p *AdaptiveTimeout) Missed(limit time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if limit >= p.limitLocked() {
		p.mean, p.deviation = limit, limit/4
	}
}

// Limit returns the timeout for the next call.
func (p *AdaptiveTimeout) Limit() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.limitLocked()
}

func (p *AdaptiveTimeout) limitLocked() time.Duration {
	return min(max(minTimeout, p.mean+4*p.deviation), maxTimeout)
}
