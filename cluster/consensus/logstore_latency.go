// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// latencyWindow is the time for which a measurement of an append stays relevant.
const latencyWindow = 5 * time.Second

// appendLatency tracks the duration of log appends. At most one append is in progress at a time.
type appendLatency struct {
	progress *disk.Progress // nil if disk progress is not tracked
	onAppend func(took time.Duration)

	mu    sync.Mutex
	began time.Time // start of the append in progress
	// took and ended are the duration and end time of the last append.
	took  time.Duration
	ended time.Time
	// slowest holds the longest append of the current and the previous window.
	slowest [2]time.Duration
	window  time.Time // start of the current window
}

// begin records the start of an append, and returns a function that records its end.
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

// rotateLocked starts a new window if the current one has ended.
func (p *appendLatency) rotateLocked(now time.Time) {
	switch since := now.Sub(p.window); {
	case since < latencyWindow:
	case since < 2*latencyWindow:
		p.slowest, p.window = [2]time.Duration{0, p.slowest[0]}, p.window.Add(latencyWindow)
	default:
		p.slowest, p.window = [2]time.Duration{}, now
	}
}

// Disk holds a replica's latency measurements of the disk that stores its log.
type Disk struct {
	// Append is the duration of the last log write, including its sync, or of the write in progress
	// if that is longer. It is 0 if there has been no write for several seconds.
	Append time.Duration
	// Slowest is the duration of the slowest write in the last five to ten seconds.
	Slowest time.Duration
	// Stuck is the time that the current log write has waited while no write to the disk completed.
	// It stays low on a disk that is slow but working. The node stops when Stuck reaches
	// Timeouts.Hang.
	Stuck time.Duration
}

// disk returns the current measurements.
func (p *appendLatency) disk() Disk {
	took := p.current()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rotateLocked(time.Now())
	d := Disk{Append: took, Slowest: max(took, p.slowest[0], p.slowest[1])}
	if !p.began.IsZero() && p.progress != nil {
		d.Stuck = p.progress.StalledFor(p.began)
	}
	return d
}

// Disk returns the replica's disk latency measurements.
func (r *Replica) Disk() Disk { return r.logs.latency.disk() }

// current returns the duration of the last append, or of the append in progress if that is longer.
// It returns 0 if there was no recent append.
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

// running returns the age of the append in progress, or 0 if there is none.
func (p *appendLatency) running() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.began.IsZero() {
		return 0
	}
	return time.Since(p.began)
}

// smallAppendBytes is the size of the largest append whose duration represents the disk latency of
// a save.
const smallAppendBytes = 64 << 10

// isSmallAppend reports whether the data of logs totals at most smallAppendBytes.
func isSmallAppend(logs []*raft.Log) bool {
	sum := 0
	for _, l := range logs {
		sum += len(l.Data)
	}
	return sum <= smallAppendBytes
}
