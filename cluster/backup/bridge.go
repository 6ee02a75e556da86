// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"context"
	"time"

	"github.com/hawserdb/hawser/snapshot"
)

// minBridgeInterval is the min time between two increments that continue an archive which is still
// being written (see bridge). Most archives are complete sooner, and need no such increment.
const minBridgeInterval = time.Minute

// bridge is a series of increments that continue an archive which is still being written. A node writes
// them only if no other chain can be continued. Without them, the change log could overflow during a
// slow archive, and that archive could never be continued either.
type bridge struct {
	// end is the position in the change log at which the next increment of the series starts, or
	// zero if no series is open. extended is when the node reached that position.
	end      snapshot.Position
	extended time.Time
}

// openBridge starts a series of increments (see bridge) that will continue a new archive while that
// archive is still being written. Call it before the archive's snapshot is taken. The returned
// function ends the series.
func (s *Schedule) openBridge() (closeBridge func()) {
	set := func(b bridge) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.bridge = b
	}
	if s.cfg.Incremental > 0 {
		now, _ := s.cfg.Unsaved(snapshot.Position{}) // after an error the position is zero, so no increments are written for the archive in progress
		set(bridge{now.Position, time.Now()})
	}
	return func() { set(bridge{}) }
}

// extendBridge writes the next increment that continues the archive in progress (see bridge), if
// such an increment is due. The increment is dated at.
func (s *Schedule) extendBridge(ctx context.Context, at time.Time) error {
	s.mu.Lock()
	b := s.bridge
	s.mu.Unlock()
	if b.end.Offset == 0 || time.Since(b.extended) < max(s.cfg.Incremental, minBridgeInterval) {
		return nil
	}
	secrets, err := s.cfg.Secrets(ctx)
	if err != nil {
		return err
	}
	end, err := s.writeAfter(ctx, b.end, at, false, secrets)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && s.bridge == b {
		s.bridge = bridge{end, time.Now()}
	}
	return err
}
