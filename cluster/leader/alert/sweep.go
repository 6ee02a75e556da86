// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/flowcontrol"
)

const (
	// sweepInterval is the time between the starts of two scans that check all agents for signals.
	sweepInterval = time.Hour
	// sweepBatchSize is the number of agents that the scan for signals reads at a time. While the
	// node is busy with saves, the scan then pauses sweepPauseFactor times as long as the pacer's
	// usual pause.
	sweepBatchSize   = 250
	sweepPauseFactor = 2
)

// sweep is the state of the periodic scan for signals. The scan iterates over the open signals and
// then over all agents. With the zero value, a scan starts immediately.
type sweep struct {
	next       time.Time // start time of the next scan over all agents, provided that the current scan has ended by then
	generation uint64
	level      uint32
	// revision is the revision at which this scan over all agents began. isNeeded is set if the
	// Finder has postponed the check of an agent until the next scan. Unless isNeeded is set,
	// another scan at the same revision would find nothing new.
	revision uint64
	isNeeded bool
	// from is the key at which the scan resumes. It is the key of a signal while inSignals is set,
	// and the key of an agent afterwards.
	from                []byte
	inSignals, inAgents bool
}

// step continues the scan over all agents, and returns the next agents that have an open signal or
// may need one.
func (s *sweep) step(ctx context.Context, v *fsm.View, now time.Time, p *flowcontrol.Pacer) (ids []hawser.AgentID, err error) {
	isDue := !s.inAgents && !now.Before(s.next) && (s.next.IsZero() || s.isNeeded || v.State.Revision != s.revision)
	if v.State.Generation != s.generation || v.State.Level != s.level || isDue { // also restart the scan after a restore or an upgrade, because these emit no events
		*s = sweep{next: now.Add(sweepInterval), generation: v.State.Generation, level: v.State.Level, revision: v.State.Revision, inSignals: true, inAgents: true}
	}
	if s.inSignals {
		ids, s.from, err = alert.Agents(v.Tx(), s.from, perTick)
		if s.inSignals = s.from != nil; s.inSignals || err != nil {
			return ids, err
		}
	}
	for left := perTick; s.inAgents && left > 0 && err == nil; left -= sweepBatchSize {
		began := time.Now()
		var more []hawser.AgentID
		more, s.from, err = v.MaySignal(s.from, sweepBatchSize)
		ids, s.inAgents = append(ids, more...), s.from != nil
		if rest := p.Pause(sweepPauseFactor * time.Since(began)); s.inAgents && rest > 0 && !async.Sleep(ctx, rest) {
			return nil, ctx.Err()
		}
	}
	return ids, err
}
