// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package alert

import (
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
)

// OnApplied records the agents whose signals may have changed. Call it while the node leads.
func (f *Finder) OnApplied(applied []fsm.Applied) {
	for i := range applied {
		for k, command := range applied[i].Commands {
			events, asks := applied[i].Results[k].Events, mayAsk(command)
			for j := range events {
				if e := &events[j]; affectsSignals(e, asks) {
					f.markChanged(e.Name)
				}
			}
		}
	}
}

// mayAsk reports whether a command may ask or answer a question. It inspects only the frequent
// commands, and returns true for all others.
func mayAsk(command fsm.Command) bool {
	switch c := command.(type) {
	case *history.Save:
		_, asks := c.Labels[hawser.LabelAsks]
		return asks || slices.ContainsFunc(c.Emit, func(e inbox.Emission) bool { return e.Labels[hawser.LabelAnswerTo] != "" })
	case *history.SaveAll:
		return slices.ContainsFunc(c.Saves, func(s *history.Save) bool { return mayAsk(s) })
	case *inbox.SendMessage:
		return c.Labels[hawser.LabelAnswerTo] != ""
	}
	return true
}

// affectsSignals reports whether an event may change the signals of an agent.
func affectsSignals(e *hawser.Event, mayAsk bool) bool {
	switch e.Kind { //nolint:exhaustive // the other kinds change no signal
	case hawser.EventVersionSaved:
		return mayAsk || strings.HasPrefix(e.Name.Name, alert.Runs) || strings.HasPrefix(e.Name.Name, alert.Records)
	case hawser.EventMessageSent:
		return mayAsk
	case hawser.EventClaimGranted:
		return strings.HasPrefix(e.Name.Name, alert.Runs)
	case hawser.EventEffectBegun:
		return e.Token == 0 // without a claim, no EventClaimEnded will follow
	case hawser.EventClaimEnded, hawser.EventEffectResolved, hawser.EventAgentDeleted:
		return true
	}
	return false
}

func (f *Finder) markChanged(id hawser.AgentID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.changed == nil:
	case len(f.changed) < maxAgents:
		f.changed[alert.Subject(id)] = true
	default:
		f.overflowed = true
	}
}

// trackChanges starts recording changed agents in the given map. A nil map stops the recording.
func (f *Finder) trackChanges(changed map[hawser.AgentID]bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.changed, f.overflowed = changed, false
}

// take dequeues at most [perTick] changed agents, and reports whether any were dropped because the
// set was full.
func (f *Finder) take() (ids []hawser.AgentID, overflowed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for id := range f.changed {
		if len(ids) == perTick {
			break
		}
		ids = append(ids, id)
		delete(f.changed, id)
	}
	overflowed, f.overflowed = f.overflowed, false
	return ids, overflowed
}
