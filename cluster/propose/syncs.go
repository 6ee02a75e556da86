// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"time"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/flowcontrol"
)

const (
	// minSlowSync is the latency from which a part spends more time in its sync than in its transfer.
	minSlowSync = 2 * time.Millisecond
	// partSyncs is the latency that the window of parts aims at, in syncs of a small entry. A part waits for
	// the previous append and for its own. Each takes two such syncs, because the file's metadata changes
	// too. The other two thirds are for the transfer, which shares the disk with the store's writes.
	partSyncs = 12
	// maxSharedParts limits the window beside small writes. Raft writes at most 16 entries with one sync.
	maxSharedParts = 16

	// The parts are alone if no client has sent a small write for quietTime. aloneSyncs and maxAloneParts then
	// replace the two limits above, so that raft finds a full batch after each sync.
	quietTime     = 5 * time.Second
	aloneSyncs    = 30
	maxAloneParts = 2 * maxSharedParts
)

// syncSharing decides how many parts are in flight to a near majority; see the package comment. It is
// guarded by Proposer.mu.
type syncSharing struct {
	window flowcontrol.Window
	// lastSmall is the time at which the last small write was queued; see isSmallWrite.
	lastSmall time.Time
}

func newSyncSharing(minParts int) syncSharing {
	least := minParts * record.PartSize
	return syncSharing{window: flowcontrol.Window{Size: least, Min: least, Max: maxAloneParts * record.PartSize}}
}

// isSmallWrite reports whether c is a client's write that parts should not delay. The cluster's own
// cleanup is not, and neither is a save that has just waited for its parts.
func isSmallWrite(c fsm.Command, traits *table.Traits) bool {
	if save, ok := c.(*history.Save); ok && save.Content.Parts > 0 {
		return false
	}
	return !traits.Bulk && (traits.Grows || traits.Write != "" || traits.Lease != nil)
}

// isAlone reports whether only large saves have been waiting for the disks recently.
func (s *syncSharing) isAlone(now time.Time) bool { return now.Sub(s.lastSmall) > quietTime }

// noteSmall records that a small write was queued.
func (s *syncSharing) noteSmall(now time.Time) {
	if s.isAlone(now) {
		s.window.Size = max(s.window.Size*partSyncs/aloneSyncs, s.window.Min)
	}
	s.lastSmall = now
}

// parts returns the number of parts that may be in flight.
func (s *syncSharing) parts() int { return s.window.Size / record.PartSize }

// isWide reports whether more parts than usual may be in flight.
func (s *syncSharing) isWide() bool { return s.window.Size >= s.window.Min+record.PartSize }

// observe records that the part in b was applied. sync is the latency of the leader's disk.
func (s *syncSharing) observe(b *batch, sync time.Duration, now time.Time) {
	if sync < minSlowSync {
		s.window.Size = s.window.Min
		return
	}
	if b.size < fullBytes {
		return
	}
	goal, parts := partSyncs*sync, maxSharedParts
	if s.isAlone(now) {
		goal, parts = aloneSyncs*sync, maxAloneParts
	}
	s.window.Max = parts * record.PartSize
	s.window.Observe(b.ahead+b.size, b.age(now), min(goal, slowPart))
}

// SharesSyncs reports whether the disks sync so slowly, and have so much bandwidth, that more parts than
// usual are in flight. The Proposer then limits the delay that parts cause for other commands.
func (p *Proposer) SharesSyncs() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cfg.Distance() == 0 && p.mu.sharing.isWide()
}
