// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cut

import (
	"cmp"
	"fmt"
	"maps"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxPending limits the messages that one rollback examines. It is part of [table.Level7].
var maxPending = inbox.Volume{Count: 250_000, Bytes: 1 << 30}

// planInboxes adds the changes of the agents' inboxes to plan p, unless they exceed maxPending.
func (c Cuts) planInboxes(k *cutRecord, p *cutPlan) (err error) {
	if c.State.Level < table.Level7 {
		return nil
	}
	members := map[string]bool{}
	for _, s := range p.steps {
		if s.problem != "" {
			continue
		}
		pending, err := c.Inboxes.Pending(s.a.ID)
		if err != nil {
			return err
		}
		members[s.a.ID.Name], p.pending = true, p.pending.Plus(pending)
	}
	if p.pending.Exceeds(maxPending) {
		return nil
	}
	for i := 0; i < len(p.steps) && err == nil; i++ {
		if s := &p.steps[i]; s.problem == "" {
			s.inbox, err = c.Inboxes.PlanRewind(s.a.ID, k.revision, members)
		}
	}
	return err
}

// checkInboxes rejects a rollback that cannot restore every inbox.
func (p *cutPlan) checkInboxes(name hawser.AgentID) error {
	const advice = "let the agents consume some messages first, or drop some (hawser message drop)"
	if p.pending.Exceeds(maxPending) {
		return hawser.Errorf(hawser.CodeRefused, "rollback", name.String(),
			"the cut's agents have more than %d messages or %d MiB in their inboxes, the most that one rollback can examine; %s", maxPending.Count, maxPending.Bytes>>20, advice)
	}
	var full []string
	for _, s := range p.steps {
		if s.inbox != nil && s.inbox.Overflows() {
			full = append(full, fmt.Sprintf("%q", s.a.ID.Name))
		}
	}
	if len(full) > 0 {
		return hawser.Errorf(hawser.CodeRefused, "rollback", name.String(), "the messages of the cut do not fit into the inboxes of %s; %s", enumerate(full), advice)
	}
	return nil
}

// restoreInboxes applies the planned changes of inboxes. If their events could exceed
// maxCommandEvents, it emits none, and readers find the returned messages at their next poll.
func (c Cuts) restoreInboxes(p *cutPlan) {
	mayEmit := 1+3*p.size()+p.abortEvents <= maxCommandEvents
	for _, s := range p.steps {
		if s.inbox != nil {
			c.Inboxes.Rewind(s.inbox, mayEmit)
		}
	}
}

// resume lets an agent continue as if it had stopped at the cut. It marks copied, the agent's new
// version. Clients derive the finished mark and the ids of questions from that version.
func (c Cuts) resume(s *cutStep, copied *table.VersionRecord) error {
	if c.State.Level < table.Level7 {
		return nil
	}
	origin, err := c.Record(s.a.ID, s.number)
	if err != nil || origin == nil {
		return table.DamagedOr(err, "record", s.a.ID, s.number)
	}
	if copied.Resumes = cmp.Or(origin.Resumes, origin.Number); origin.Resumes != 0 {
		return nil
	}
	// Labels that had no effect at the cut must not gain one.
	copied.Labels = maps.Clone(copied.Labels)
	if !origin.Origin.IsZero() {
		delete(copied.Labels, "hawser.finished")
	}
	if origin.Txn == "" {
		delete(copied.Labels, "hawser.last-save")
	}
	return nil
}
