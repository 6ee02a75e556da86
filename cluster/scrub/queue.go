// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxQueuedTasks is the max number of agents with new versions awaiting verification. After an overflow,
// a walk over all agents finds the rest.
const maxQueuedTasks = 50_000

// task is a range of one agent's versions that the scrubber must verify.
type task struct {
	agent    hawser.AgentID
	from, to uint64
	due      time.Time
	// shorts holds the locations and hashes of the newest consecutive versions to verify, so that
	// the scrubber need not look up their version records. Only small versions qualify (see
	// [short]). It has at most newVersions elements.
	shorts []short
}

// short holds the location and hash of a small version whose keyframe and deltas are all in one
// segment. Such a version can be verified without reading its version record.
type short struct {
	at  table.Place
	sha hawser.Hash
}

// add records the location and hash of the next version to verify. v is zero if the scrubber must
// look up that version's record instead (see [short]).
func (t *task) add(v short) {
	switch {
	case v == short{}:
		t.shorts = nil
	case len(t.shorts) == newVersions:
		t.shorts = append(slices.Delete(t.shorts, 0, 1), v)
	default:
		t.shorts = append(t.shorts, v)
	}
}

// taskQueue queues the versions that await verification, with one task per agent. A task is due a
// fixed delay after its first version was added, and includes all versions added since. An agent
// that saves continuously therefore costs one verification per delay. While the queue is more than
// half full, its oldest tasks are due immediately.
type taskQueue struct {
	delay time.Duration

	mu sync.Mutex
	// tasks holds the pending tasks by agent, and order lists the agents by due time. Both are
	// guarded by mu.
	tasks map[hawser.AgentID]*task
	order []hawser.AgentID
	// missed is set when a version was dropped because the queue was full.
	missed bool
}

func newTaskQueue(delay time.Duration) *taskQueue {
	return &taskQueue{delay: delay, tasks: make(map[hawser.AgentID]*task)}
}

// add queues a version. It does not retain the memory of id.
func (a *taskQueue) add(id hawser.AgentID, number uint64, now time.Time) {
	a.addShort(id, number, short{}, now)
}

// addShort queues a version for verification, like add. It also records v, the version's location
// and hash, which lets the scrubber skip the lookup of the version record (see [short]). v is zero
// if that lookup is needed.
func (a *taskQueue) addShort(id hawser.AgentID, number uint64, v short, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if t, ok := a.tasks[id]; ok {
		t.from, t.to = min(t.from, number), max(t.to, number)
		t.add(v)
		return
	}
	if len(a.tasks) >= maxQueuedTasks {
		a.missed = true
		return
	}
	id = hawser.AgentID{Namespace: strings.Clone(id.Namespace), Name: strings.Clone(id.Name)}
	a.tasks[id] = &task{agent: id, from: number, to: number, due: now.Add(a.delay)}
	a.tasks[id].add(v)
	a.order = append(a.order, id)
}

// has reports whether versions of the agent await verification.
func (a *taskQueue) has(id hawser.AgentID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.tasks[id] != nil
}

// next removes and returns the oldest queued range of versions to verify, if it is due.
func (a *taskQueue) next(now time.Time) (task, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.order) == 0 {
		return task{}, false
	}
	t := a.tasks[a.order[0]]
	if t.due.After(now) && len(a.tasks) <= maxQueuedTasks/2 {
		return task{}, false
	}
	delete(a.tasks, t.agent)
	if a.order = a.order[1:]; len(a.order) == 0 {
		a.order = nil // release the backing array
	}
	return *t, true
}

// waiting returns the number of agents whose versions await verification, and the time by which the
// first of them is overdue.
func (a *taskQueue) waiting(now time.Time) (tasks int, behind time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.order) > 0 {
		behind = max(0, now.Sub(a.tasks[a.order[0]].due))
	}
	return len(a.tasks), behind
}

// takeMissed reports whether any version was dropped since the last call.
func (a *taskQueue) takeMissed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	missed := a.missed
	a.missed = false
	return missed
}

// capacityLeft returns the number of agents that can still be queued.
func (a *taskQueue) capacityLeft() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maxQueuedTasks - len(a.tasks)
}
