// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/flowcontrol"
)

// turn is the time from one look for work to the next.
const turn = time.Second

// view is the part of an *fsm.View that a Janitor reads.
type view interface {
	Info() fsm.Info
	RetentionStamp() uint64
	PruneScan(after hawser.AgentID, limit int, now time.Time) (items []history.Prunable, last hawser.AgentID, more bool, err error)
	Expired(after hawser.AgentID, limit int, now time.Time) (list []history.Expire, last hawser.AgentID, more bool, err error)
	AgentsAfter(after hawser.AgentID, limit int) ([]hawser.AgentID, error)
	Agent(id hawser.AgentID) (hawser.Agent, error)
	Rewrites(id hawser.AgentID, before uint64) (list []history.Rewrite, next uint64, err error)
	Erasures(after table.Place) (list []history.Erasure, last table.Place, err error)
	Erase(e history.Erasure) (c *history.Erase, parts [][]byte, err error)
	Materialise(id hawser.AgentID, number uint64) (hawser.Version, []byte, error)
	Uploads(limit int) ([]history.Upload, error)
	Graves(before time.Time, limit int) ([]hawser.AgentID, error)
	Tombs(before time.Time, limit int) ([]hawser.AgentID, error)
	ExpiredSessions(now time.Time, limit int) ([]inbox.SessionRef, error)
	EventsToTrim(keep uint64, before time.Time) (hawser.Revision, error)
	Close() error
}

// Janitor does what the package comment says. Its fields are required.
type Janitor struct {
	// Garbage lists deleted agents with versions left to reclaim.
	Garbage func(limit int) ([]hawser.AgentID, error)
	// Level returns the feature level that the cluster may have now: every member
	// knows it, and none holds the upgrade.
	Level func() uint32
	// Full reports that the disks need the space of deleted agents; nil for never.
	Full func() bool
	// Pacer is the node's.
	Pacer *flowcontrol.Pacer

	counts counts

	// The job alone uses what follows.

	term leader.Term
	// open returns the newest state.
	open func() (view, error)
	pace pace
	pass pass
	// rewriting are agents to look at for dead weight, oldest first.
	rewriting []hawser.AgentID
	// walked is the agent that the slow walk over all has come to, walkedAt when
	// one ended last.
	walked   hawser.AgentID
	walkedAt time.Time
	erasing  erasing
	// idle is the look for agents that nobody has changed.
	idle idleLook
	// expired is the time of the last look at uploads and tombs, trimmed that at events.
	expired, trimmed time.Time
}

// counts counts what was done since the start.
type counts struct{ pruned, rewrites, freed atomic.Int64 }

// Stats are numbers about a Janitor.
type Stats struct {
	// Pruned versions were removed by retention.
	Pruned int64
	// Rewrites is how many segments got a new keyframe, and Freed how many
	// bytes of dead weight went with that.
	Rewrites, Freed int64
}

// Stats returns what was done since the start.
func (j *Janitor) Stats() Stats {
	return Stats{Pruned: j.counts.pruned.Load(), Rewrites: j.counts.rewrites.Load(), Freed: j.counts.freed.Load()}
}

// Run is the janitor's [leader.Job].
func (j *Janitor) Run(ctx context.Context, t leader.Term) {
	j.begin(t, func() (view, error) { return t.View() })
	j.run(ctx)
}

func (j *Janitor) run(ctx context.Context) {
	async.Every(ctx, turn, func() {
		j.raise(ctx)
		j.work(ctx)
	})
}

// begin forgets what the janitor was about to do when the node led last.
func (j *Janitor) begin(t leader.Term, open func() (view, error)) {
	j.term, j.open, j.pace, j.pass, j.rewriting, j.erasing, j.idle = t, open, newPace(j.Pacer), pass{}, nil, erasing{}, idleLook{}
}

// work does all there is to do, a little of each kind at a time. A kind that
// has nothing to do, or failed, is left until the next turn.
func (j *Janitor) work(ctx context.Context) {
	kinds := []func(context.Context) bool{j.reclaim, j.trim, j.expire, j.expireAgents, j.prune, j.erase, j.rewrite}
	walk := walkAgents
	for len(kinds) > 0 {
		left := kinds[:0]
		for _, step := range kinds {
			if ctx.Err() != nil {
				return
			}
			if step(ctx) {
				left = append(left, step)
			}
		}
		if kinds = left; len(kinds) == 0 && walk > 0 && j.walk(walk) {
			kinds, walk = append(kinds, j.rewrite), 0
		}
	}
}

// view opens a view and closes it after use.
func (j *Janitor) view(use func(view) error) error {
	v, err := j.open()
	if err != nil {
		return err
	}
	err = use(v)
	if closeErr := v.Close(); err == nil {
		err = closeErr
	}
	return err
}

// raise raises the cluster's feature level as far as it may go.
func (j *Janitor) raise(ctx context.Context) {
	level, have := j.Level(), uint32(0)
	if err := j.view(func(v view) error { have = v.Info().Level; return nil }); err != nil || level <= have {
		return
	}
	if j.submit(ctx, &fsm.RaiseLevel{Level: level}) {
		j.term.Logger.Info("feature level raised", "level", level)
	}
}

// submit proposes a command, waits for as long as the pace wants and reports
// whether it was executed.
func (j *Janitor) submit(ctx context.Context, c fsm.Command) bool {
	_, ok := j.submitAll(ctx, []fsm.Command{c})
	return ok
}

// submitAll proposes commands that go into one entry if they can, and waits
// for as long as the pace wants. It reports whether all were executed.
func (j *Janitor) submitAll(ctx context.Context, commands []fsm.Command) ([]fsm.Result, bool) {
	results := make([]fsm.Result, len(commands))
	start := time.Now()
	var wg sync.WaitGroup
	for i, c := range commands {
		wg.Go(func() { results[i] = j.propose(ctx, c) })
	}
	wg.Wait()
	ok := true
	for _, res := range results {
		if res.Err == nil {
			continue
		}
		ok = false
		// What was refused rested on a state that has changed meanwhile, or on
		// an agent that is gone.
		code := hawser.CodeOf(res.Err)
		if ctx.Err() == nil && code != hawser.CodeRefused && code != hawser.CodeNotFound && code.Retry() == hawser.RetryNever {
			j.term.Logger.Warn("housekeeping was refused", "error", res.Err)
		}
	}
	return results, async.Sleep(ctx, j.pace.took(time.Since(start))) && ok
}

// propose proposes a command. The result's Err is also that of the proposal.
func (j *Janitor) propose(ctx context.Context, c fsm.Command) fsm.Result {
	result, err := j.term.Submit(ctx, c)
	result.Err = err
	return result
}
