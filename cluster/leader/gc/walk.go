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
	// fruitlessBudget replaces walkBudget while a full walk finds nothing to rewrite.
	fruitlessBudget = tickInterval / 20
)

// walkState is the position of a walk, the background scan of all agents for unused space that no
// queued gap points to. Such space is usually at an end of a history: a fork's source was deleted,
// or the newest segment has stopped growing.
type walkState struct {
	// isFull is set if the walk reads whole histories instead of their ends. Such a walk follows an
	// election or a dropped gap. It omits walkPause, so that it ends long before the next restart.
	isFull bool
	// left holds the listed agents that are not yet checked, and last is the last listed agent.
	left []hawser.AgentID
	last hawser.AgentID
	// before is a full walk's cursor in the history of left[0].
	before uint64
	// listed counts the agents that the walk has listed.
	listed uint64
	// next is the earliest time at which to list more agents.
	next time.Time
}

// walk continues the walk for one tick, which counts as a round.
func (j *Janitor) walk(ctx context.Context) outcome {
	w := &j.walking
	if !w.isFull && j.rewriting.missed.Swap(false) {
		*w = walkState{isFull: true}
	}
	if len(w.left) == 0 && time.Now().Before(w.next) {
		return notDue
	}
	var batch rewriteBatch
	ok := j.visitForTick(ctx, &batch)
	return finished.orFailed(j.flush(ctx, &batch) && ok)
}

// visitForTick visits agents until the tick's budget is used or a pause is due. It reports whether it
// succeeded.
func (j *Janitor) visitForTick(ctx context.Context, batch *rewriteBatch) bool {
	w := &j.walking
	start := time.Now()
	rewrites := j.counts.rewrites.Load()
	for time.Since(start) < walkBudget {
		if len(w.left) == 0 {
			if time.Now().Before(w.next) {
				return true
			}
			if err := j.view(j.listForWalk); err != nil {
				j.term.Logger.Warn("failed to scan the agents", "error", err)
				return false
			}
		}
		if len(w.left) == 0 {
			return true
		}
		if !j.visit(ctx, batch) {
			return false
		}
		isFruitless := len(batch.commands) == 0 && j.counts.rewrites.Load() == rewrites
		if w.isFull && isFruitless && time.Since(start) >= fruitlessBudget {
			return true
		}
	}
	return true
}

// listForWalk lists the next agents, or ends the walk.
func (j *Janitor) listForWalk(v view) error {
	if v.Info().Importing {
		return nil
	}
	w := &j.walking
	ids, err := v.AgentsAfter(w.last, walkAgents)
	if err != nil {
		return err
	}
	if len(ids) == 0 {
		*w = walkState{next: time.Now().Add(walkInterval)}
		j.counts.unwalked.Store(0)
		return nil
	}
	if w.isFull {
		j.counts.unwalked.Store(max(v.Info().Agents, w.listed) - w.listed)
	} else {
		w.next = time.Now().Add(walkPause)
	}
	w.left = ids
	w.last = ids[len(ids)-1]
	w.listed += uint64(len(ids))
	return nil
}

// visit checks the next agent, or in a full walk the next page of its history. It reports whether
// it succeeded, and advances the walk in either case.
func (j *Janitor) visit(ctx context.Context, batch *rewriteBatch) bool {
	w := &j.walking
	id := w.left[0]
	if !w.isFull {
		w.left = w.left[1:]
		return j.rewriteFound(ctx, batch, id, func(v view) ([]history.Rewrite, error) { return v.RewritesAfter(id, 0) }) &&
			j.rewriteFound(ctx, batch, id, func(v view) ([]history.Rewrite, error) { return v.RecentRewrites(id) })
	}
	var next uint64
	ok := j.rewriteFound(ctx, batch, id, func(v view) (found []history.Rewrite, err error) {
		found, next, err = v.Rewrites(id, w.before)
		return found, err
	})
	w.before = next
	if next == 0 {
		w.left = w.left[1:]
	}
	return ok
}
