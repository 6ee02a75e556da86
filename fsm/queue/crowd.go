// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxCrowdChecks is the max number of agents whose limits one grant checks in a [crowd]. It is part of
// [table.Level10] and must not change.
const maxCrowdChecks = 8

// crowd describes the list of a queue's unclaimed agents whose inboxes are half full. Their senders may
// be due earlier, and would otherwise fill the inboxes and then wait in all slots of the workers.
//
// The list only changes which due agent a grant takes. Its agents keep their places on the timeline and in
// their lanes, so it affects neither the time of the next grant nor the reported wait.
type crowd struct {
	size uint64
	// front is a lower bound on the times in the list. Scans begin there, to skip tombstones.
	front int64
	// hadLastGrant is set if the queue's last grant went to an agent of the list.
	hadLastGrant bool
}

// Fields implements [table.Record].
func (c *crowd) Fields(f *table.Fields) {
	f.Uint(&c.size)
	f.Int63(&c.front)
	f.Bool(&c.hadLastGrant)
}

// crowdedSince returns the time in the [crowd] for the entry e of an unclaimed agent, or 0. An agent joins
// at the end, so that the agents take turns, and not before its backoff ends.
func (x Index) crowdedSince(messages inbox.Backlog, old, e *entry) int64 {
	if !messages.IsHalfFull || e.isPaused || x.State.Level < table.Level10 {
		return 0
	}
	if old.crowdedSince != 0 && old.time == e.time {
		return old.crowdedSince
	}
	return max(e.time, x.State.Time, 1)
}

// joinCrowd adds an agent to the [crowd] of its queue, if its entry belongs there.
func (x Index) joinCrowd(id hawser.AgentID, e *entry) error {
	if e.crowdedSince == 0 {
		return nil
	}
	of := ID{id.Namespace, e.prefix, e.topic}
	q, err := x.queue(of)
	if err != nil {
		return err
	}
	if q.crowd.size == 0 || e.crowdedSince < q.crowd.front {
		q.crowd.front = e.crowdedSince
	}
	q.crowd.size++
	x.PutListed(slot{e.crowdedSince, id.Name}.in(of.key(familyCrowd)), marker())
	x.putQueue(of, q)
	return nil
}

// leaveCrowd reverses [Index.joinCrowd].
func (x Index) leaveCrowd(id hawser.AgentID, e *entry) error {
	if e.crowdedSince == 0 {
		return nil
	}
	of := ID{id.Namespace, e.prefix, e.topic}
	q, err := x.queue(of)
	if err != nil {
		return err
	}
	list := of.key(familyCrowd)
	if q.crowd.size == 0 {
		return damaged(list)
	}
	x.Drop(slot{e.crowdedSince, id.Name}.in(list))
	q.crowd.size--
	switch {
	case q.crowd.size == 0:
		q.crowd.front = 0
	case q.crowd.front == e.crowdedSince:
		next, err := x.first(list, slot{time: q.crowd.front}, never)
		if err != nil {
			return err
		}
		q.crowd.front = next.time
	}
	x.putQueue(of, q)
	return nil
}

// nextToGrant returns the agent that the next grant of a queue takes. That is first, the agent that has been
// due longest, unless it is the turn of the queue's [crowd].
func (x Index) nextToGrant(of ID, first hawser.AgentID) (hawser.AgentID, error) {
	if x.State.Level < table.Level10 {
		return first, nil
	}
	q, err := x.queue(of)
	if err != nil || q.crowd == (crowd{}) {
		return first, err
	}
	if q.crowd.hadLastGrant {
		e, err := x.entry(first)
		if err != nil {
			return first, err
		}
		return first, x.recordGrant(of, e.crowdedSince != 0)
	}
	id, found, err := x.firstOfCrowd(of, q.crowd.front)
	if err != nil || !found {
		return first, err
	}
	return id, x.recordGrant(of, true)
}

// recordGrant records whether a queue's grant goes to an agent of its [crowd].
func (x Index) recordGrant(of ID, isCrowded bool) error {
	q, err := x.queue(of)
	if err != nil {
		return err
	}
	q.crowd.hadLastGrant = isCrowded
	x.putQueue(of, q)
	return nil
}

// firstOfCrowd returns the first due agent of a [crowd] whose limit allows a claim. It moves the agents that
// it skips to the end of the list, so that they cannot hide other agents.
func (x Index) firstOfCrowd(of ID, front int64) (id hawser.AgentID, found bool, err error) {
	var names []string
	err = x.scanList(of.key(familyCrowd), slot{time: front}, x.State.Time, func(s slot, _ []byte) (bool, error) {
		names = append(names, s.name)
		return len(names) < maxCrowdChecks, nil
	})
	if err != nil {
		return id, false, err
	}
	for _, name := range names {
		id = hawser.AgentID{Namespace: of.Namespace, Name: name}
		e, err := x.entry(id)
		if err != nil {
			return id, false, err
		}
		isLimited, err := x.isLimited(of.Namespace, &e)
		if err != nil || !isLimited {
			return id, true, err
		}
		moved := e
		moved.crowdedSince = x.State.Time + 1
		if err := x.replace(familyEntry, id, e, moved, 0); err != nil {
			return id, false, err
		}
	}
	return id, false, nil
}
