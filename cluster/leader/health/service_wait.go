// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
)

// LongWait is the time for which an owner must wait for a service before the wait raises a signal.
const LongWait = 30 * time.Second

// IsServiceWait reports whether [hawser.HealthReport.WaitsFor] describes a failure of another
// system. Any text counts as such a failure, except the fixed texts that all client libraries use
// for ordinary waits, such as "a message".
func IsServiceWait(waitsFor string) bool {
	return !slices.Contains([]string{"", "a message", "an answer", "a transaction"}, waitsFor) && !strings.HasPrefix(waitsFor, "the resolution of ")
}

// WaitState describes whether an agent's owner is waiting for an external service, as far as the
// leader knows.
type WaitState uint8

const (
	// WaitUndecided means that the leader has too few health reports to know whether the owner
	// waits for a service, as after an election. In this state, the leader neither raises nor
	// clears the signal for the wait.
	WaitUndecided WaitState = iota
	// WaitNone means that the owner is not in a long wait for a service. The owner has made
	// progress since any earlier wait.
	WaitNone
	// WaitLong means that the agent's owner has waited for an external service for at least
	// [LongWait].
	WaitLong
)

// serviceWait uses the health reports of an agent's owner to track whether the owner is waiting for
// an external service.
type serviceWait struct {
	// since is the time of the first health report that showed the current wait for a service, or
	// zero if the owner is not waiting.
	since time.Time
	// last is the time of the newest health report that showed the wait for a service. Without such
	// a report, it is the time of the owner's first report or of its latest progress.
	last  time.Time
	steps uint64
	// isShown is set if the newest health report showed a wait for a service. isLong is set if that
	// wait had already lasted for [LongWait] at the time of the report.
	isShown, isLong bool
	// hasContinued is set once a health report has shown that the owner is not stuck waiting for a
	// service.
	hasContinued bool
}

// update records a health report. A report without a service wait does not necessarily end the
// current wait: a retried step may first wait for a message, and then fail again. Reports of such
// ordinary waits end the service wait only after [LongWait].
func (w *serviceWait) update(r *hawser.HealthReport, now time.Time) {
	if w.last.IsZero() {
		w.last, w.steps = now, r.Steps
	}
	isWaiting := IsServiceWait(r.WaitsFor)
	if r.Steps != w.steps || r.WaitsFor == "" || !isWaiting && now.Sub(w.last) >= LongWait {
		*w = serviceWait{last: now, steps: r.Steps, hasContinued: true}
	}
	w.isLong = w.state(now) == WaitLong
	if w.isShown = isWaiting; isWaiting {
		if w.last = now; w.since.IsZero() {
			w.since = now
		}
	}
}

func (w *serviceWait) state(now time.Time) WaitState {
	switch {
	case w.isLong || w.isShown && now.Sub(w.since) >= LongWait:
		return WaitLong
	case w.hasContinued:
		return WaitNone
	}
	return WaitUndecided
}

// ownerWait reports whether, and since when, an agent's owner is waiting for an external service.
// It returns the zero value if the owner has sent no health report.
func (t *table) ownerWait(agent hawser.AgentID) serviceWait {
	for _, e := range t.agents[agent] {
		if e.token != 0 {
			return e.wait
		}
	}
	return serviceWait{}
}

// ServiceWait returns the state of the owner's wait for a service.
func (m *Manager) ServiceWait(agent hawser.AgentID) WaitState {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table == nil {
		return WaitUndecided
	}
	w := m.table.ownerWait(agent)
	return w.state(time.Now())
}

// LongWaits returns the agents in the state [WaitLong]. It reads only the owners that wait for a service.
func (m *Manager) LongWaits() map[hawser.AgentID]bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table == nil {
		return nil
	}
	long, now := map[hawser.AgentID]bool{}, time.Now()
	for agent := range m.table.waiting {
		switch w := m.table.ownerWait(agent); {
		case w.since.IsZero():
			delete(m.table.waiting, agent)
		case w.state(now) == WaitLong:
			long[agent] = true
		}
	}
	return long
}
