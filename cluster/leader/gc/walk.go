// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
)

const (
	// walkAgents is the number of agents that a walk lists at a time, and walkPause is the time
	// between two such lists. A long list costs less per agent.
	walkAgents = 200
	walkPause  = 10 * time.Second
	// walkInterval is the time from the end of one walk to the start of the next.
	walkInterval = 10 * time.Minute
	// walkBudget is the time after which a walk waits for the next tick.
	walkBudget = tickInterval / 4
)

// walkState is the position of a walk, the background scan of all agents for unused space that no
// queued gap points to. Such space is usually at an end of a history: a fork's source was deleted,
// or the newest segment has stopped growing.
type walkState struct {
	// isFull is set if the walk reads whole histories instead of their ends.
	isFull bool
	// left holds the listed agents that are not yet checked, and last is the last listed agent.
	left []hawser.AgentID
	last hawser.AgentID
	// before is a full walk's cursor in the history of left[0].
	before uint64
	// next is the earliest time at which to list more agents.
	next time.Time
}

// walk continues the walk for one tick, which counts as a round.
func (j *Janitor) walk(ctx context.Context) outcome {
	w := &j.walking
	if len(w.left) == 0 {
		if time.Now().Before(w.next) {
			return notDue
		}
		if err := j.view(j.listForWalk); err != nil {
			j.term.Logger.Warn("failed to scan the agents", "error", err)
			return failed
		}
	}
	for start := time.Now(); len(w.left) > 0 && time.Since(start) < walkBudget; {
		if !j.visit(ctx) {
			return failed
		}
	}
	return finished
}

// listForWalk lists the next agents, and begins or ends a walk as necessary.
func (j *Janitor) listForWalk(v view) error {
	if v.Info().Importing {
		return nil
	}
	w := &j.walking
	ids, err := v.AgentsAfter(w.last, walkAgents)
	if err != nil {
		return err
	}
	if w.last.IsZero() {
		w.isFull = j.rewriting.missed.Swap(false)
	}
	if len(ids) == 0 {
		*w = walkState{next: time.Now().Add(walkInterval)}
		return nil
	}
	w.left = ids
	w.last = ids[len(ids)-1]
	w.next = time.Now().Add(walkPause)
	return nil
}

// visit checks the next agent, or in a full walk the next page of its history. It reports whether
// it succeeded, and advances the walk in either case.
func (j *Janitor) visit(ctx context.Context) bool {
	w := &j.walking
	id := w.left[0]
	if !w.isFull {
		w.left = w.left[1:]
		return j.rewriteFound(ctx, func(v view) ([]history.Rewrite, error) { return v.RewritesAfter(id, 0) }) &&
			j.rewriteFound(ctx, func(v view) ([]history.Rewrite, error) { return v.RecentRewrites(id) })
	}
	var next uint64
	ok := j.rewriteFound(ctx, func(v view) (found []history.Rewrite, err error) {
		found, next, err = v.Rewrites(id, w.before)
		return found, err
	})
	w.before = next
	if next == 0 {
		w.left = w.left[1:]
	}
	return ok
}
