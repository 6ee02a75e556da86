// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package signal

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/signal"
)

// sweepEvery is the time from the beginning of one sweep to the next.
const sweepEvery = time.Hour

// sweep goes through the open signals, and then through all agents. The zero value begins at once.
type sweep struct {
	next       time.Time // when the next sweep begins, if this one has ended by then
	generation uint64
	// from is where the sweep resumes: among the signals while inSignals is set, and then among the agents.
	from                []byte
	inSignals, inAgents bool
}

// step returns the next agents that have or may need a signal.
func (s *sweep) step(v *fsm.View, now time.Time) (ids []hawser.AgentID, err error) {
	if v.State.Generation != s.generation || !s.inAgents && !now.Before(s.next) { // a restore emits no events
		*s = sweep{next: now.Add(sweepEvery), generation: v.State.Generation, inSignals: true, inAgents: true}
	}
	if s.inSignals {
		ids, s.from, err = signal.Agents(v.Tx(), s.from, perTick)
		if s.inSignals = s.from != nil; s.inSignals || err != nil {
			return ids, err
		}
	}
	if !s.inAgents {
		return nil, nil
	}
	more, next, err := v.MaySignal(s.from, perTick)
	s.from, s.inAgents = next, next != nil
	return append(ids, more...), err
}
