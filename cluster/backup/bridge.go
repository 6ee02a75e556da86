// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backup

import (
	"context"
	"time"

	"github.com/hawserdb/hawser/snapshot"
)

// minBridgeInterval is the min time between the increments of a bridge. Most archives are complete
// sooner, and need no bridge.
const minBridgeInterval = time.Minute

// bridge is a series of increments that continue an archive which is still being written. A node writes
// them only if no other chain can be continued. Without them, the change log could overflow during a
// slow archive, and that archive could never be continued either.
type bridge struct {
	// end is the position at which the next increment starts, or zero if there is no bridge. extended is
	// when the node reached that position.
	end      snapshot.Position
	extended time.Time
}

// openBridge starts a bridge before the snapshot of a new archive. The returned function ends it.
func (s *Schedule) openBridge() (closeBridge func()) {
	set := func(b bridge) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.bridge = b
	}
	if s.cfg.Incremental > 0 {
		now, _ := s.cfg.Unsaved(snapshot.Position{}) // after an error the position is zero, and there is no bridge
		set(bridge{now.Position, time.Now()})
	}
	return func() { set(bridge{}) }
}

// extendBridge writes the next increment of the bridge, dated at, if one is due.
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
	end, err := s.writeAfter(ctx, b.end, at, secrets)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && s.bridge == b {
		s.bridge = bridge{end, time.Now()}
	}
	return err
}
