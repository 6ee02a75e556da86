// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"time"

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
	// maxSharedParts limits the window. Raft writes at most 16 entries with one sync.
	maxSharedParts = 16
)

// syncSharing decides how many parts are in flight to a near majority; see the package comment. It is
// guarded by Proposer.mu.
type syncSharing struct{ window flowcontrol.Window }

func newSyncSharing(minParts int) syncSharing {
	least := minParts * record.PartSize
	return syncSharing{flowcontrol.Window{Size: least, Min: least, Max: maxSharedParts * record.PartSize}}
}

// parts returns the number of parts that may be in flight.
func (s *syncSharing) parts() int { return s.window.Size / record.PartSize }

// isWide reports whether more parts than usual may be in flight.
func (s *syncSharing) isWide() bool { return s.window.Size >= s.window.Min+record.PartSize }

// observe records that the part in b was applied. sync is the latency of the leader's disk.
func (s *syncSharing) observe(b *batch, sync time.Duration, now time.Time) {
	switch {
	case sync < minSlowSync:
		s.window.Size = s.window.Min
	case b.size >= fullBytes:
		s.window.Observe(b.ahead+b.size, b.age(now), min(partSyncs*sync, slowPart))
	}
}

// SharesSyncs reports whether the disks sync so slowly, and have so much bandwidth, that more parts than
// usual are in flight. The Proposer then limits the delay that parts cause for other commands.
func (p *Proposer) SharesSyncs() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cfg.Distance() == 0 && p.mu.sharing.isWide()
}
