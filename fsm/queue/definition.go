// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// These rules are part of [table.Level5] and must not change.
const (
	// MaxDefinitions is the max number of definitions by which a queue lists its agents. Agents with
	// further definitions wait for their own limits.
	MaxDefinitions = 32
	// maxDefinition is the max length of a definition.
	maxDefinition = 64
	// undefined is the definition of a limit that names none. No worker has it.
	undefined = "?"
)

// IsDefinition reports whether s can identify the limit in a worker's code.
func IsDefinition(s string) bool { return len(s) <= maxDefinition && s != undefined && isKeyText(s) }

// terms holds the limit that an agent's labels set. The zero value means no limit.
type terms struct {
	// limit is the limit key.
	limit string
	bounds
	// definition identifies the code from which the limit comes. It is empty below [table.Level5].
	definition string
}

// needsLane reports whether an unclaimed agent waits in a [lane]. A run that continues under a limit with
// only a rate has no bounds, but its key must still take turns.
func (t terms) needsLane() bool {
	return t.bounds != (bounds{}) || t.definition != "" && t.definition != undefined
}

// termsOf returns the limit of the named agent in a queue of prefix. It ignores the definition of a
// tenant's limit, because tenants could otherwise use up [MaxDefinitions].
func (x Index) termsOf(name, prefix string, labels map[string]string) (t terms) {
	t.limit, t.bounds = limitOf(labels)
	if t.limit = x.keyIn(prefix, t.limit); t.limit == "" || x.State.Level < table.Level5 {
		return t
	}
	t.definition = labels[hawser.LabelLimitDefinition]
	if scope, _ := splitScope(t.limit); !IsDefinition(t.definition) || scope != "" && IsUnder(name, scope) {
		t.definition = undefined
	}
	return t
}

// admission returns how the caller gets an agent whose limit has the given definition.
func (t Topic) admission(definition string) hawser.Admission {
	if definition == "" {
		definition = hawser.NoLimit
	}
	switch {
	case t.Definition == "" || t.Definition == definition:
		return hawser.Admitted
	case slices.Contains(t.Others, definition):
		return hawser.LimitDiffers
	}
	return hawser.LimitOutdated
}

// cohort describes the list of a queue's unclaimed agents whose limits have one definition.
type cohort struct {
	definition string
	size       uint64
	// front is a lower bound on the due times in the list. Scans begin there, to skip tombstones.
	front int64
}

func (q ID) cohortKey(definition string) []byte {
	return keyOf(familyCohort, q.Namespace, q.Prefix, q.Topic, definition)
}

func (q *queueRecord) cohortOf(definition string) int {
	return slices.IndexFunc(q.cohorts, func(c cohort) bool { return c.definition == definition })
}

// cohortSlot returns the position in its cohort of the agent that is due at s. It is no earlier than the
// agent's release, so that a worker that fails to save its own limit does not get the same agent every time.
func (e *entry) cohortSlot(s slot) slot { return slot{max(s.time, e.released), s.name} }

// joinCohort lists an unclaimed agent by the definition of its limit if possible, and then sets
// e.isInCohort. The caller must store q.
func (x Index) joinCohort(of ID, q *queueRecord, e *entry, s slot) {
	if e.isRunning || e.definition == "" || !e.needsLane() {
		return
	}
	i := q.cohortOf(e.definition)
	if i < 0 {
		if len(q.cohorts) == MaxDefinitions {
			return
		}
		i, q.cohorts = len(q.cohorts), append(q.cohorts, cohort{definition: e.definition, front: never})
	}
	c, s := &q.cohorts[i], e.cohortSlot(s)
	e.isInCohort, c.size, c.front = true, c.size+1, min(c.front, s.time)
	x.PutListed(s.in(of.cohortKey(e.definition)), marker())
	x.schedule(of)
}

// leaveCohort reverses [Index.joinCohort]. The caller must store q.
func (x Index) leaveCohort(of ID, q *queueRecord, e *entry, s slot) error {
	if !e.isInCohort {
		return nil
	}
	list, i := of.cohortKey(e.definition), q.cohortOf(e.definition)
	if i < 0 {
		return damaged(list)
	}
	s = e.cohortSlot(s)
	x.Drop(s.in(list))
	c := &q.cohorts[i]
	if c.size--; c.size == 0 {
		q.cohorts = slices.Delete(q.cohorts, i, i+1)
		return nil
	}
	if s.time != c.front {
		return nil
	}
	next, err := x.first(list, slot{time: c.front}, never)
	c.front = next.time
	return err
}

// head returns the agent of a queue that the caller can claim first, if it can by the time until. An
// agent with an outdated limit does not wait for that limit.
func (x Index) head(prefix hawser.AgentID, t Topic, until int64) (slot, error) {
	of := ID{prefix.Namespace, prefix.Name, t.Name}
	q, err := x.queue(of)
	if err != nil {
		return slot{time: never}, err
	}
	found, err := x.first(of.key(familyTimeline), q.front, until)
	for _, c := range q.cohorts {
		if err == nil && t.admission(c.definition) == hawser.LimitOutdated {
			var s slot
			s, err = x.first(of.cohortKey(c.definition), slot{time: c.front}, until)
			found.lowerTo(s)
		}
	}
	return found, err
}
