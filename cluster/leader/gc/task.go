// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"sync"
	"time"
)

// outcome is the result of one step of a task. A task works in rounds. A round ends when the task
// has done all the work that it found.
type outcome uint8

const (
	// notDue means that the interval between two rounds has not passed.
	notDue outcome = iota
	// unfinished means that the next step follows at once.
	unfinished
	// failed means that work is left over, and the task waits at least for the next tick.
	failed
	finished
)

// orFailed returns o if ok is true, and otherwise failed.
func (o outcome) orFailed(ok bool) outcome {
	if ok {
		return o
	}
	return failed
}

// task is one kind of the janitor's work. Each task has its own goroutine.
type task struct {
	// name is stable, because a metric uses it.
	name string
	step func(context.Context) outcome
	// reset makes the next round due at once. It may be nil.
	reset func()
}

func (j *Janitor) tasks() []task {
	return []task{
		{"feature-level", j.raiseLevel, nil},
		{"deleted-agents", j.reclaim, nil},
		{"events", j.trim, func() { j.trimmed = time.Time{} }},
		{"expired-records", j.expire, func() { j.expiring = expiryTimes{} }},
		{"expired-agents", j.expireAgents, func() { j.idle, j.expirable = idleScan{}, expirySearch{} }},
		{"retention", j.prune, func() { j.pass, j.prunable = pass{}, pruneSearch{} }},
		{"removed-versions", j.erase, func() { j.erasing = eraseScan{} }},
		{"rewrites", j.rewrite, nil},
		{"unused-space", j.walk, nil},
	}
}

// work runs the steps of a task until the task must wait.
func (j *Janitor) work(ctx context.Context, t task) {
	wasIdle := j.rounds.begin(t.name)
	result := unfinished
	for result == unfinished && ctx.Err() == nil {
		result = t.step(ctx)
	}
	if result == finished || (result == notDue && wasIdle) {
		j.rounds.end(t.name)
	}
}

// rounds records when each task began its oldest unfinished round. It is safe for concurrent use.
type rounds struct {
	mu sync.Mutex
	// began holds the zero time for a task that has finished its latest round.
	began map[string]time.Time
}

// begin records that a task is working, and reports whether it had finished its latest round.
func (r *rounds) begin(name string) (wasIdle bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.began[name].IsZero() {
		return false
	}
	r.began[name] = time.Now()
	return true
}

func (r *rounds) end(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.began[name] = time.Time{}
}

// reset replaces all records with idle ones for the given tasks.
func (r *rounds) reset(tasks []task) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.began = map[string]time.Time{}
	for _, t := range tasks {
		r.began[t.name] = time.Time{}
	}
}

// Unfinished returns, by task, the time for which the task has been working or failing without
// finishing a round. The result is empty while the node does not lead.
func (j *Janitor) Unfinished() map[string]time.Duration {
	j.rounds.mu.Lock()
	defer j.rounds.mu.Unlock()
	ages := make(map[string]time.Duration, len(j.rounds.began))
	for name, began := range j.rounds.began {
		ages[name] = 0
		if !began.IsZero() {
			ages[name] = time.Since(began)
		}
	}
	return ages
}

// turn is a lock that tasks get in the order of their requests. Its capacity is 1. A holder returns
// promptly when the term ends, so waiting needs no context.
type turn chan struct{}

func (t turn) take()    { t <- struct{}{} }
func (t turn) release() { <-t }
