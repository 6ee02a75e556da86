// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"maps"
	"time"
)

// maxQueueing is the longest time for which a router queues packets. TCP keeps any further data at the
// sender, where it delays only its own stream.
const maxQueueing = 100 * time.Millisecond

// bottleneck is the queue of a [Fault] with a Rate.
type bottleneck struct {
	// busyUntil is the time at which all bytes have been sent, and streams holds that time for each
	// stream that is still sending.
	busyUntil time.Time
	streams   map[*pipe]time.Time
}

// pass returns the delay of a segment of p that occupies the link for transfer. The segment waits for
// all earlier segments, unless its stream's equal share of the link is faster.
func (b *bottleneck) pass(p *pipe, transfer time.Duration, now time.Time) time.Duration {
	inOrder := max(b.busyUntil.Sub(now), 0) + transfer
	b.busyUntil = now.Add(inOrder)

	if b.streams == nil {
		b.streams = map[*pipe]time.Time{}
	}
	ownBacklog := max(b.streams[p].Sub(now), 0)
	maps.DeleteFunc(b.streams, func(other *pipe, until time.Time) bool { return other == p || !until.After(now) })
	shared := ownBacklog + transfer*time.Duration(len(b.streams)+1)
	b.streams[p] = now.Add(min(inOrder, shared))
	return min(inOrder, shared+maxQueueing)
}

// queueLocked uses the bandwidth of the pipe's link for a segment, and returns the resulting delay.
func (p *pipe) queueLocked(size int) (delay time.Duration) {
	for _, f := range p.net.faults {
		if f.Rate > 0 && f.Matches(p.from, p.to) {
			transfer := time.Duration(size) * time.Second / time.Duration(f.Rate)
			delay = max(delay, f.queue.pass(p, transfer, p.net.Now()))
		}
	}
	return delay
}
