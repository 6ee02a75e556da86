// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"context"
	"time"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/flowcontrol"
)

const (
	// Entries that are not full leave so far apart that about overlappingEntries are in flight, which
	// raft can write with one sync. They leave at least minSpacing apart.
	overlappingEntries = 16
	minSpacing         = 2 * time.Millisecond
	// maxOverlap limits the normal entries in flight, including the full ones.
	maxOverlap = 3 * overlappingEntries
	// The majority is slow if an entry takes longer than the round trip by 1/slowMajorityShare of it.
	slowMajorityShare = 5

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
	// lastProposed is the time at which the last normal entry was proposed. latency is the time that the
	// last applied entry took.
	lastProposed time.Time
	latency      time.Duration
	// isMajoritySlow is set if the last small entry took much longer than the round trip; see slowMajorityShare.
	isMajoritySlow bool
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
	o.latency = took
	if b.ahead+b.size < fullBytes {
		o.isMajoritySlow = took > distance+distance/slowMajorityShare
	}
	if b.bulk && b.size >= fullBytes {
		o.arePartsFast = took < slowPart
	}
	if bytes := b.ahead + b.size; bytes >= fullBytes {
		o.window.Size = o.maxBytes(now)
		o.window.Observe(bytes, took, distance+min(distance, maxQueueing))
		o.measured = now
	}
}

// spacingLocked returns the time between overlapping entries that are not full. It returns false if
// such entries do not overlap, because the majority is near and no parts share syncs, or a disk is the
// bottleneck.
func (p *Proposer) spacingLocked(distance time.Duration) (time.Duration, bool) {
	if distance == 0 { // the parts keep the disk syncing, and a further entry only joins the next sync
		return p.cfg.SyncLatency(), p.mu.sharing.isWide() && p.mu.bulkOut.entries > 0
	}
	// Callers without pauses gain nothing from overlap, and their entries would queue for slow syncs.
	if p.mu.overlap.isMajoritySlow && p.mu.pace.hasLoopingCallers() {
		return 0, false
	}
	// Raft commits nothing while it appends, so it must be idle half of the time.
	forDisk := 2 * p.cfg.SyncTime()
	share := max(p.mu.overlap.latency, distance) / overlappingEntries
	return max(share, forDisk, minSpacing), forDisk < distance
}

// earliestLocked returns the time from which the entries in flight allow another normal entry. It
// returns false if one of them must be applied first.
func (p *Proposer) earliestLocked(isFull bool, now time.Time) (time.Time, bool) {
	out, o := p.mu.normalOut, &p.mu.overlap
	if out.entries == 0 || (isFull && out.entries < p.cfg.maxInFlight) {
		return now, true
	}
	distance := p.cfg.Distance()
	if out.entries >= maxOverlap || out.bytes >= o.maxBytes(now) {
		return time.Time{}, false
	}
	if isFull && distance > 0 {
		return now, true
	}
	spacing, overlaps := p.spacingLocked(distance)
	return o.lastProposed.Add(spacing), overlaps
}

// observeLocked adapts the pacing to an applied batch.
func (p *Proposer) observeLocked(b *batch, results []fsm.Result, now time.Time) {
	distance := p.cfg.Distance()
	if distance > 0 {
		p.mu.overlap.observe(b, distance, now)
	} else if b.bulk {
		p.mu.sharing.observe(b, p.cfg.SyncLatency(), now)
	}
	maxWait := b.age(now)
	if _, overlaps := p.spacingLocked(distance); overlaps {
		maxWait = minSpacing // a late caller does not wait for the next entry's round trip
	}
	if !b.bulk {
		p.mu.pace.answer(b.proposals, results, maxWait, now)
	}
}

// mayProposePartLocked reports whether another bulk command may be in flight.
func (p *Proposer) mayProposePartLocked(now time.Time) bool {
	out := p.mu.bulkOut
	if p.cfg.Distance() > 0 {
		return out.entries == 0 || (p.mu.overlap.arePartsFast && out.bytes < p.mu.overlap.maxBytes(now))
	}
	limit := p.mu.sharing.parts()
	switch {
	case p.mu.sharing.isWide() && p.mu.sharing.isAlone(now): // the other commands can wait
	case p.mu.normal.first != nil:
		limit = max(limit/2, 1)
	case p.mu.normalOut.entries > 0: // further saves are likely, and would wait behind the whole window
		limit = max(limit/2, p.cfg.maxInFlight)
	}
	return out.entries < limit
}

type proposedKey struct{}

// WithProposed returns a context whose bulk command calls f when it leaves the Proposer's queue for
// the log. f may be nil, and must not block or call the Proposer.
func WithProposed(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, proposedKey{}, f)
}
