// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"sync"
	"time"
)

const (
	// least is the time that a node has for an answer when it has been quick, most when it has
	// not.
	least = 500 * time.Millisecond
	most  = 4 * time.Second
)

// Patience is what one node has taught. The zero value knows nothing. Safe for concurrent use.
type Patience struct {
	mu            sync.Mutex
	usual, spread time.Duration
}

// Answered takes note of the time that an answer took.
func (p *Patience) Answered(after time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	off := after - p.usual
	p.usual += off / 8
	p.spread += (off.Abs() - p.spread) / 4
}

// Missed takes note that no answer came within a limit: the next one gets twice the time. Of calls
// that were under way together only the first counts.
func (p *Patience) Missed(limit time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if limit >= p.limitLocked() {
		p.usual, p.spread = limit, limit/4
	}
}

// Limit is the time that a node has for its next answer.
func (p *Patience) Limit() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.limitLocked()
}

func (p *Patience) limitLocked() time.Duration { return min(max(least, p.usual+4*p.spread), most) }
