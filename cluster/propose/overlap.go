// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"context"
	"time"

	"github.com/hawserdb/hawser/internal/flowcontrol"
)

const (
	minWindow = 256 << 10
	maxWindow = 8 << 20
	// After idleTime without large entries, the window shrinks to at most idleWindow, because TCP's
	// window shrinks too.
	idleTime   = 2 * time.Second
	idleWindow = 512 << 10
	// maxQueueing keeps small commands well within a client's shortest timeout, which is 500 ms.
	maxQueueing = 100 * time.Millisecond
	// slowPart is the latency of a part from which the next part travels alone. Two parts could take so
	// long that the leader counts as degraded; see policy.TransferTarget.
	slowPart = 750 * time.Millisecond
)

// overlap decides how much is in flight to a distant majority; see the package comment. It is guarded
// by Proposer.mu.
type overlap struct {
	// window limits the bytes of each lane. measured is the time of its last sample.
	window   flowcontrol.Window
	measured time.Time
	// arePartsFast is set if the last part took less than slowPart.
	arePartsFast bool
}

func newOverlap() overlap {
	return overlap{window: flowcontrol.Window{Size: minWindow, Min: minWindow, Max: maxWindow}}
}

// maxBytes returns the size of a lane's entries in flight from which no further entry overlaps.
func (o *overlap) maxBytes(now time.Time) int {
	if now.Sub(o.measured) > idleTime {
		return min(o.window.Size, idleWindow)
	}
	return o.window.Size
}

// observe records that b was applied.
func (o *overlap) observe(b *batch, distance time.Duration, now time.Time) {
	took := max(b.age(now), distance)
	if b.bulk && b.size >= fullBytes {
		o.arePartsFast = took < slowPart
	}
	if bytes := b.ahead + b.size; bytes >= fullBytes {
		o.window.Size = o.maxBytes(now)
		o.window.Observe(bytes, took, 2*distance+min(distance, maxQueueing))
		o.measured = now
	}
}

// mayProposePartLocked reports whether another bulk command may be in flight.
func (p *Proposer) mayProposePartLocked(now time.Time) bool {
	out := p.mu.bulkOut
	if p.cfg.Distance() > 0 {
		return out.entries == 0 || (p.mu.overlap.arePartsFast && out.bytes < p.mu.overlap.maxBytes(now))
	}
	if p.mu.normal.first != nil {
		return out.entries == 0
	}
	return out.entries < p.cfg.maxInFlight
}

type proposedKey struct{}

// WithProposed returns a context whose bulk command calls f when it leaves the Proposer's queue for
// the log. f must not block or call the Proposer.
func WithProposed(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, proposedKey{}, f)
}
