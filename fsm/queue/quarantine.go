// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/layout"
)

// maxQuarantineDelay limits the backoff of a quarantined agent. It is part of [table.Level9].
const maxQuarantineDelay = time.Minute

// quarantineDelay returns the min postponement of a quarantined agent. Workers derive their backoff from
// the failures, which do not grow in a quarantine. The delay is therefore the time for which the agent's work
// has waited in the quarantine, which doubles from one postponement to the next. isQuarantined is false below
// [table.Level9].
func (x Index) quarantineDelay(a *table.Agent) (delay time.Duration, isQuarantined bool, err error) {
	if x.State.Level < table.Level9 {
		return 0, false, nil
	}
	head, err := x.quarantineOf(a.ID)
	if err != nil || head == nil {
		return 0, false, err
	}
	since, err := x.waitingSince(a)
	if err != nil {
		return 0, false, err
	}
	waited := time.Duration(x.State.Time - max(since, head.Created))
	return min(waited, maxQuarantineDelay), true, nil
}

// quarantineOf returns the newest version of an agent's recovery record if the agent is quarantined, and
// otherwise nil.
func (x Index) quarantineOf(agent hawser.AgentID) (head *table.VersionRecord, err error) {
	id := hawser.AgentID{Namespace: agent.Namespace, Name: layout.RecordName(agent.Name)}
	live, err := x.Live(id)
	if err != nil || live == 0 {
		return nil, err
	}
	head, err = x.Record(id, live)
	if err != nil || head == nil {
		return nil, table.DamagedOr(err, "record", id, live)
	}
	if !layout.IsQuarantine(head.Labels) {
		head = nil
	}
	return head, nil
}

// IsServedInQuarantine reports whether an agent is under a served prefix and quarantined.
func (x Index) IsServedInQuarantine(id hawser.AgentID) (bool, error) {
	s, err := x.servedAbove(id)
	if err != nil || s == nil {
		return false, err
	}
	head, err := x.quarantineOf(id)
	return head != nil, err
}

// waitingSince returns the time at which an agent became due, or the time of its newest version if that is
// later or no step is due. It returns 0 for an agent in no queue.
func (x Index) waitingSince(a *table.Agent) (int64, error) {
	s, err := x.subjectOf(a, &entry{})
	if err != nil || s.agent == nil {
		return 0, err
	}
	messages, err := x.backlogOf(&s)
	if err != nil {
		return 0, err
	}
	due, _ := s.dueTime(messages, attempts{})
	if due > x.State.Time {
		return s.head.Created, nil
	}
	return max(due, s.head.Created), nil
}
