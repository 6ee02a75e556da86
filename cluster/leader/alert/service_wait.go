// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader/health"
	"github.com/hawserdb/hawser/fsm/alert"
)

// Waits is the part of [health.Manager] that reports waits for services.
type Waits interface {
	LongWaits() map[hawser.AgentID]bool
	ServiceWait(agent hawser.AgentID) health.WaitState
}

// changedWaits returns at most [perTick] agents whose owners have begun or ended a long wait for an
// external service.
func (s *term) changedWaits() (ids []hawser.AgentID) {
	if s.stalled == nil {
		s.stalled = map[hawser.AgentID]bool{}
	}
	long := s.finder.Waits.LongWaits()
	for id := range s.stalled {
		if !long[id] && len(ids) < perTick {
			ids = append(ids, id)
			delete(s.stalled, id)
		}
	}
	for id := range long {
		if !s.stalled[id] && len(ids) < perTick {
			ids = append(ids, id)
			s.stalled[id] = true
		}
	}
	return ids
}

// addServiceWait adds a signal if the agent's owner has waited a long time for a service. Health
// reports are not replicated, so a new leader does not know about earlier waits. It therefore keeps
// an existing signal open until the same owner reports progress.
func (s *term) addServiceWait(id hawser.AgentID, found *alert.Found, now time.Time) {
	if found.Owner == nil {
		return
	}
	key := alert.Key{Agent: id, Kind: alert.ServiceWait, Number: found.Owner.Number}
	isOpen := slices.ContainsFunc(found.Open, func(open alert.Signal) bool { return open.Key == key })
	state := s.finder.Waits.ServiceWait(id)
	if state != health.WaitLong && (!isOpen || state != health.WaitUndecided) {
		return
	}
	// The text does not quote the error, which may contain personal data, because signals reach the webhook.
	text := fmt.Sprintf(`the agent has waited %.0f s for a service; "hawser agent health" shows the error`, health.LongWait.Seconds())
	found.Due = append(found.Due, alert.Signal{Key: key, Text: text})
	again := now.Add(alert.Poll)
	if state == health.WaitUndecided { // the leader does not know yet whether the owner is waiting, and no notification follows when it finds out, so check again soon
		again = now.Add(time.Second)
	}
	if found.Again.IsZero() || again.Before(found.Again) {
		found.Again = again
	}
}
