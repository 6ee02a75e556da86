// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// paceFor is how long an append says something about the disk.
const paceFor = 5 * time.Second

// pace is how long appends to the log take. At most one is under way.
type pace struct {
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
func (p *pace) begin() (end func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.began = time.Now()
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.ended = time.Now()
		p.took, p.began = p.ended.Sub(p.began), time.Time{}
		p.turnLocked(p.ended)
		p.slowest[0] = max(p.slowest[0], p.took)
		if p.onAppend != nil {
			p.onAppend(p.took)
		}
	}
}

// turnLocked begins a new window when the present one is over.
func (p *pace) turnLocked(now time.Time) {
	switch since := now.Sub(p.window); {
	case since < paceFor:
	case since < 2*paceFor:
		p.slowest, p.window = [2]time.Duration{0, p.slowest[0]}, p.window.Add(paceFor)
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
func (p *pace) disk() Disk {
	took := p.now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.turnLocked(time.Now())
	d := Disk{Append: took, Slowest: max(took, p.slowest[0], p.slowest[1])}
	if !p.began.IsZero() && p.progress != nil {
		d.Stuck = p.progress.Quiet(p.began)
	}
	return d
}

// Disk returns what the replica knows of its disk.
func (r *Replica) Disk() Disk { return r.logs.pace.disk() }

// now returns how long the last append took, or the one under way takes if that is
// more already; 0 when there was none of late.
func (p *pace) now() (took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Sub(p.ended) < paceFor {
		took = p.took
	}
	if !p.began.IsZero() {
		took = max(took, now.Sub(p.began))
	}
	return took
}

// shortBytes is the length up to which entries tell how long saves wait for the disk.
const shortBytes = 64 << 10

// areShort reports whether logs are no longer than that together.
func areShort(logs []*raft.Log) bool {
	sum := 0
	for _, l := range logs {
		sum += len(l.Data)
	}
	return sum <= shortBytes
}
