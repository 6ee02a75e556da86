// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// latencyWindow is how long an append says something about the disk.
const latencyWindow = 5 * time.Second

// appendLatency is how long appends to the log take. At most one is under way.
type appendLatency struct {
	progress *disk.Progress // of the disk; nil if nobody notes it
	onAppend func(took time.Duration)

	mu    sync.Mutex
	began time.Time // of the one under way
	// took is how long the last one took, which ended then.
	took  time.Duration
	ended time.Time
	// slowest are the longest ones of the present and the last window.
	slowest [2]time.Duration
	window  time.Time // when the present one began
}

// begin notes that an append begins; the func that it returns, that it has ended.
func (p *appendLatency) begin() (end func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.began = time.Now()
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.ended = time.Now()
		p.took, p.began = p.ended.Sub(p.began), time.Time{}
		p.rotateLocked(p.ended)
		p.slowest[0] = max(p.slowest[0], p.took)
		if p.onAppend != nil {
			p.onAppend(p.took)
		}
	}
}

// rotateLocked begins a new window when the present one is over.
func (p *appendLatency) rotateLocked(now time.Time) {
	switch since := now.Sub(p.window); {
	case since < latencyWindow:
	case since < 2*latencyWindow:
		p.slowest, p.window = [2]time.Duration{0, p.slowest[0]}, p.window.Add(latencyWindow)
	default:
		p.slowest, p.window = [2]time.Duration{}, now
	}
}

// Disk has a replica's measurements of the disk under its log.
type Disk struct {
	// Append is how long the last write to the log took with its sync, or the one under way
	// takes if that is more already; 0 when there was none for some seconds.
	Append time.Duration
	// Slowest is the same for the slowest one of the last five to ten seconds.
	Slowest time.Duration
	// Stuck is for how long the write under way has waited while nothing at all returned from
	// the disk. A slow disk keeps it low; at Timeouts.Hang the node stops.
	Stuck time.Duration
}

// disk returns what the appends say of the disk.
func (p *appendLatency) disk() Disk {
	took := p.current()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rotateLocked(time.Now())
	d := Disk{Append: took, Slowest: max(took, p.slowest[0], p.slowest[1])}
	if !p.began.IsZero() && p.progress != nil {
		d.Stuck = p.progress.Quiet(p.began)
	}
	return d
}

// Disk returns what the replica knows of its disk.
func (r *Replica) Disk() Disk { return r.logs.latency.disk() }

// current returns how long the last append took, or the one under way takes if that is
// more already; 0 when there was none of late.
func (p *appendLatency) current() (took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Sub(p.ended) < latencyWindow {
		took = p.took
	}
	if !p.began.IsZero() {
		took = max(took, now.Sub(p.began))
	}
	return took
}

// smallAppendBytes is the length up to which entries tell how long saves wait for the disk.
const smallAppendBytes = 64 << 10

// isSmallAppend reports whether logs are no longer than that together.
func isSmallAppend(logs []*raft.Log) bool {
	sum := 0
	for _, l := range logs {
		sum += len(l.Data)
	}
	return sum <= smallAppendBytes
}
