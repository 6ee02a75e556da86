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

// tickInterval is the interval between two checks for work.
const tickInterval = time.Second

// view is the part of an *fsm.View that a Janitor reads.
type view interface {
	Info() fsm.Info
	RetentionStamp() uint64
	PruneScan(after hawser.AgentID, limit int, now time.Time) (items []history.Prunable, last hawser.AgentID, more bool, err error)
	Expired(after hawser.AgentID, limit int, now time.Time) (list []history.Expire, last hawser.AgentID, more bool, err error)
	Prunable(id hawser.AgentID, now time.Time) (history.Prunable, error)
	Expiry(id hawser.AgentID, now time.Time) (e history.Expire, expired bool, err error)
	Events(after hawser.Revision, limit int) ([]hawser.Event, error)
	EventBounds() (trimmed, newest hawser.Revision, count uint64)
	AgentsAfter(after hawser.AgentID, limit int) ([]hawser.AgentID, error)
	Agent(id hawser.AgentID) (hawser.Agent, error)
	Rewrites(id hawser.AgentID, before uint64) (list []history.Rewrite, next uint64, err error)
	RecentRewrites(id hawser.AgentID) ([]history.Rewrite, error)
	RewritesAfter(id hawser.AgentID, number uint64) ([]history.Rewrite, error)
	Erasures(after table.Place) (list []history.Erasure, last table.Place, err error)
	Erase(e history.Erasure) (c *history.Erase, parts [][]byte, err error)
	Materialise(id hawser.AgentID, number uint64) (hawser.Version, []byte, error)
	Uploads(limit int) ([]history.Upload, error)
	Trashed(before time.Time, limit int) ([]hawser.AgentID, error)
	Tombstones(before time.Time, limit int) ([]hawser.AgentID, error)
	ExpiredSessions(now time.Time, limit int) ([]inbox.SessionRef, error)
	EventsToTrim(keep uint64, before time.Time) (hawser.Revision, error)
	Close() error
}

// resumingView is a view whose scans for retention are those of the Scanner.
type resumingView struct {
	*fsm.View
	history.Scanner
}

// withBookmarks returns a function that opens views which share one set of bookmarks.
func withBookmarks(open func() (*fsm.View, error)) func() (view, error) {
	marks := &history.Bookmarks{}
	return func() (view, error) {
		v, err := open()
		if err != nil {
			return nil, err
		}
		return resumingView{View: v, Scanner: v.Scanner(marks)}, nil
	}
}

// Janitor is the leader's garbage collection job; see the package comment. Its fields are required,
// except for Full, Spare and Reserve.
type Janitor struct {
	// Garbage lists deleted agents with versions left to reclaim.
	Garbage func(limit int) ([]hawser.AgentID, error)
	// Level returns the highest feature level that the cluster may use now: every member supports
	// it, and no member holds back the upgrade.
	Level func() uint32
	// Full reports whether the disks need the space of deleted agents. It may be nil.
	Full func() bool
	// Spare returns the bytes by which the cluster can grow before its disks are full. It may be nil.
	Spare func() int64
	// Reserve waits until the node has the memory to rebuild the given versions of an agent together. The
	// error matches hawser.ErrTooLarge if the node is too small for that. Reserve may be nil.
	Reserve func(ctx context.Context, id hawser.AgentID, numbers ...uint64) (release func(), err error)
	// Pacer is the node's pacer for background work.
	Pacer *flowcontrol.Pacer

	counts counts
	rounds rounds

	term leader.Term
	// open returns a view of the latest state.
	open func() (view, error)
	// proposing is held for one log entry and the pause after it, so that all tasks share one pace.
	// building is held while a rebuilt state is in memory, and is taken first; see beginBuild.
	proposing, building turn
	paceMu              sync.Mutex // guards pace
	pace                pace
	rewriting           rewriteQueue

	// Each of the following fields belongs to the goroutine of one task.

	pass pass
	// prunable finds the versions that retention no longer keeps, and expirable finds the agents
	// that have been idle for too long.
	prunable  pruneSearch
	expirable expirySearch
	walking   walkState
	erasing   eraseScan
	// idle is the scan for idle agents.
	idle     idleScan
	expiring expiryTimes
	// trimmed is when events were last checked.
	trimmed time.Time
}

type (
	pruneSearch  = search[history.Prunable, pruneQuery]
	expirySearch = search[history.Expire, expiryQuery]
)

// counts holds the counters behind [Stats].
type counts struct {
	pruned, rewrites, freed atomic.Int64
	// unpruned and unwalked count the agents that a retention pass and a full walk have yet to check.
	unpruned, unwalked atomic.Uint64
}

// Stats holds a Janitor's counters.
type Stats struct {
	// Pruned is the number of versions that retention removed.
	Pruned int64
	// Rewrites is the number of segments that got a new keyframe. Freed is the number of bytes that
	// those rewrites freed.
	Rewrites, Freed int64
}

// Stats returns the totals since the node started.
func (j *Janitor) Stats() Stats {
	return Stats{Pruned: j.counts.pruned.Load(), Rewrites: j.counts.rewrites.Load(), Freed: j.counts.freed.Load()}
}

// Run is the janitor's [leader.Job].
func (j *Janitor) Run(ctx context.Context, t leader.Term) {
	j.begin(t, withBookmarks(t.View))
	j.run(ctx)
	j.open = nil // frees the bookmarks
}

func (j *Janitor) run(ctx context.Context) {
	j.raiseLevel(ctx) // try at once, so that a single-node cluster need not wait for the first tick
	var running sync.WaitGroup
	for _, t := range j.tasks() {
		running.Go(func() {
			j.term.Every(ctx, tickInterval, func(hasJumped bool) {
				if hasJumped && t.reset != nil {
					t.reset()
				}
				j.work(ctx, t)
			})
		})
	}
	running.Wait()
	j.rounds.reset(nil)
	j.rewriting.take(maxRewriting)
	j.counts.unpruned.Store(0)
	j.counts.unwalked.Store(0)
}

// begin starts a term, and discards the pending work of the previous term.
func (j *Janitor) begin(t leader.Term, open func() (view, error)) {
	j.term, j.open = t, open
	j.proposing, j.building = make(turn, 1), make(turn, 1)
	j.pace = newPace(j.Pacer)
	j.walking = walkState{}
	j.rewriting.missed.Store(true) // the previous leader's queue is lost
	tasks := j.tasks()
	j.rounds.reset(tasks)
	for _, task := range tasks {
		if task.reset != nil {
			task.reset()
		}
	}
}

// view opens a view, passes it to use, and closes it.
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

// raiseLevel raises the cluster's feature level to the highest permitted level.
func (j *Janitor) raiseLevel(ctx context.Context) outcome {
	level, have := j.Level(), uint32(0)
	if err := j.view(func(v view) error { have = v.Info().Level; return nil }); err != nil {
		return failed
	}
	if level <= have {
		return finished
	}
	// The command does not wait for a turn, during which a member with a lower level could join.
	if j.propose(ctx, &fsm.RaiseLevel{Level: level}).Err != nil {
		return failed
	}
	j.term.Logger.Info("feature level raised", "level", level)
	return finished
}

// submit proposes a command, sleeps for the pacing delay, and reports whether the command
// succeeded.
func (j *Janitor) submit(ctx context.Context, c fsm.Command) bool {
	_, ok := j.submitAll(ctx, []fsm.Command{c})
	return ok
}

// submitAll proposes commands concurrently, so that they can share one log entry, and then sleeps
// for the pacing delay. It reports whether all of them succeeded.
func (j *Janitor) submitAll(ctx context.Context, commands []fsm.Command) ([]fsm.Result, bool) {
	results := j.proposePaced(ctx, commands...)
	ok := true
	for _, res := range results {
		if res.Err == nil {
			continue
		}
		ok = false
		// Rejections are expected if the state has changed in the meantime or the agent was
		// deleted.
		code := hawser.CodeOf(res.Err)
		if ctx.Err() == nil && code != hawser.CodeRefused && code != hawser.CodeNotFound && code.Retry() == hawser.RetryNever {
			j.term.Logger.Warn("the state machine rejected a cleanup command", "error", res.Err)
		}
	}
	return results, ok && ctx.Err() == nil
}

// proposePaced waits for the task's turn, proposes commands concurrently, and then pauses.
func (j *Janitor) proposePaced(ctx context.Context, commands ...fsm.Command) []fsm.Result {
	j.proposing.take()
	defer j.proposing.release()
	results := make([]fsm.Result, len(commands))
	start := time.Now()
	var wg sync.WaitGroup
	for i, c := range commands {
		wg.Go(func() { results[i] = j.propose(ctx, c) })
	}
	wg.Wait()
	j.paceMu.Lock()
	pause := j.pace.observe(time.Since(start))
	j.paceMu.Unlock()
	async.Sleep(ctx, pause)
	return results
}

// propose proposes a command. It returns any proposal error in the result's Err.
func (j *Janitor) propose(ctx context.Context, c fsm.Command) fsm.Result {
	if err := ctx.Err(); err != nil {
		return fsm.Result{Err: err}
	}
	result, err := j.term.Submit(ctx, c)
	result.Err = err
	return result
}
