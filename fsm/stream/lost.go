// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package stream

import (
	"time"

	"github.com/hawserdb/hawser/fsm/table"
)

// lostTTL is the time for which the stream of an agent without a version stays marked by [MarkLost].
// It is part of [table.Level5] and must not change.
const lostTTL = 30 * 24 * time.Hour

// MarkLost records that an agent has returned without the output that it may have streamed before.
// It creates the agent's stream with one expired event, so that no reader mistakes the later events
// for the whole output. It does nothing if the stream exists, or below [table.Level5].
func MarkLost(tx *table.Tx, a *table.Agent) error {
	if tx.State.Level < table.Level5 {
		return nil
	}
	s, err := records.Get(tx, a.ID)
	if err != nil || s.Exists() {
		return err
	}
	if err := s.create(tx); err != nil {
		return err
	}
	s.expired, s.last, s.ttl, s.Changed = s.begun+1, s.begun+1, int64(lostTTL), true
	if a.Live == 0 { // schedule an expiry, so that Expire removes the stream's record if the agent never gets a version
		s.schedule(tx, tx.State.Time+s.ttl)
	}
	return nil
}

// DiscardLoaded frees the memory of the stream records that tx has loaded, with their changes. It is
// for a Tx that stores nothing.
func DiscardLoaded(tx *table.Tx) { records.In(tx).Clear() }
