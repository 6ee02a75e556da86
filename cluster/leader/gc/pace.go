// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"time"

	"github.com/hawserdb/hawser/internal/flowcontrol"
)

// These constants are the bounds and the initial value of the batch size, which is the number of
// versions that one log entry removes. Removing one version occupies each replica's apply loop for
// about ten microseconds, and all saves wait during that time.
const (
	minBatchSize     = 16
	initialBatchSize = 64
	maxBatchSize     = 128
	// batchSizeStep is the amount by which the number of versions removed per log entry grows after
	// an entry with low latency.
	batchSizeStep = 32
	// latencyTolerance is the extra latency, compared with the fastest entry, that a log entry may
	// have before the janitor removes fewer versions per entry.
	latencyTolerance = 6 * time.Millisecond
	// pauseFactor is the janitor's pause between two of its log entries, as a multiple of the last
	// entry's latency. That latency is mostly disk wait.
	pauseFactor = 1
	minPause    = 2 * time.Millisecond
	maxPause    = time.Second
	// maxSpeedup is the max factor by which batches grow and pauses shrink when retention falls
	// behind. One command may remove at most 512 versions.
	maxSpeedup = 4
)

// pace adapts the batch size and the pause between log entries to their latency, because any delay
// that the janitor sees also affects clients. It uses no clock and no goroutine. The zero value is
// not usable; see newPace.
type pace struct {
	batchSize int
	// minLatency estimates the latency of an uncontended entry. It drifts upward, so that one
	// unusually fast entry does not count forever.
	minLatency time.Duration
	// speedup is the speed-up factor. It is 1 normally, and rises to maxSpeedup when retention falls
	// behind.
	speedup int
	// pacer is the node's pacer for background work.
	pacer *flowcontrol.Pacer
}

func newPace(p *flowcontrol.Pacer) pace {
	return pace{batchSize: initialBatchSize, speedup: 1, pacer: p}
}

// observe records the latency of an entry and returns the pause before the next entry.
func (p *pace) observe(d time.Duration) (pause time.Duration) {
	p.minLatency += p.minLatency / 64
	if p.minLatency == 0 || d < p.minLatency {
		p.minLatency = d
	}
	if d > 2*p.minLatency+time.Duration(p.speedup)*latencyTolerance {
		p.batchSize = max(p.batchSize*3/4, minBatchSize*p.speedup)
	} else {
		p.batchSize = min(p.batchSize+batchSizeStep, maxBatchSize*p.speedup)
	}
	return min(max(max(pauseFactor*d, p.pacer.Pause(d))/time.Duration(p.speedup), minPause), maxPause)
}
