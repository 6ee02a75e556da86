// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// passInterval is the interval at which the janitor searches for versions that retention no
	// longer keeps.
	passInterval = time.Minute
	// scanAgents is the number of agents that the janitor scans while it holds one view of the
	// state machine.
	scanAgents = 100
	// emptyScanPauseFactor is the pause after a scan that found nothing, as a multiple of the scan's
	// duration.
	emptyScanPauseFactor = 12
	// maxGroup is the max number of agents that one log entry prunes at normal speed. agentCost is
	// the fixed cost of pruning an agent, expressed as the equivalent number of removed versions.
	maxGroup  = 32
	agentCost = 4
	// minLead is the number of removed versions per write of a client at which a pass counts as gaining
	// on the writes.
	minLead = 8
)

// pass is the state of one retention pass over all agents. The zero value means that no pass is
// running.
type pass struct {
	started time.Time
	running bool
	// stamp is the change counter of the retention policies at the time when the retention pass
	// began.
	stamp uint64
	// due lists the versions that the pass has found to be removable but has not yet removed.
	due []history.Prunable
	// gaps lists the ends of the ranges in due. They are queued for rewrites once due is empty.
	gaps []gaps
	// skipped is set if the pass has left versions to the next pass, because a proposal failed.
	skipped bool
	// ending is set once the retention pass has scanned the last agent.
	ending bool
	pruned uint64
	// isFirst is set for the first pass under the current policies, which may find a large backlog.
	isFirst bool
	// began is the revision at the start of the pass, and revision is that of its latest scan. commands
	// counts the revisions that the pass has caused itself.
	began, revision, commands hawser.Revision
	// maxSpare is the most spare disk space that the janitor has seen since the last pass.
	maxSpare int64
}

// isPaused reports whether retention is paused during a restore, or after a restore or a recovery.
func isPaused(v view) bool {
	info := v.Info()
	return info.Importing || !info.RetentionPausedUntil.IsZero()
}

// resumeRetention ends a pause of retention whose time has passed.
func (j *Janitor) resumeRetention(ctx context.Context) {
	var until time.Time
	if err := j.view(func(v view) error { until = v.Info().RetentionPausedUntil; return nil }); err != nil {
		return // an engine error stops the node anyway
	}
	if !until.IsZero() && !j.term.Now().Before(until) && j.submit(ctx, &history.ResumeRetention{}) {
		j.term.Logger.Info("retention resumed, because its pause after the restore has ended")
	}
}

// prune runs one step of a retention pass: it either scans more agents or removes a batch of
// versions.
func (j *Janitor) prune(ctx context.Context) outcome {
	if len(j.pass.due) == 0 {
		start := time.Now()
		result := j.scan()
		if result == unfinished {
			async.Sleep(ctx, j.pauseAfterScan(time.Since(start)))
		}
		return result
	}
	j.paceMu.Lock()
	j.pace.speedup = j.pass.speedup()
	if j.pass.isGaining() && (j.Full == nil || !j.Full()) {
		j.pace.speedup = 1
	}
	group := j.pass.group(j.pace.batchSize, maxGroup*j.pace.speedup)
	j.paceMu.Unlock()
	commands := make([]fsm.Command, len(group))
	for i := range group {
		commands[i] = &group[i]
	}
	results, _ := j.submitAll(ctx, commands)
	j.pass.commands += hawser.Revision(len(results))
	ok, refused := true, false
	for _, res := range results {
		ok = ok && (res.Err == nil || errors.Is(res.Err, hawser.ErrNotFound)) // a deleted agent has nothing to prune
		refused = refused || errors.Is(res.Err, hawser.ErrRefused)
		j.pass.pruned += res.Pruned
		j.counts.pruned.Add(int64(res.Pruned))
	}
	if !ok || len(j.pass.due) == 0 {
		j.rewriting.push(j.pass.gaps)
	}
	switch {
	case refused: // a retention policy has changed, so discard the current pass
		j.pass = pass{}
	case !ok:
		// A proposal failed, for example because the queue is full. Continue with the next agents
		// and leave these to the next retention pass. If the pass restarted after each failure, it
		// would never reach the last of a million agents under load.
		j.pass.due = nil
		j.pass.skipped = true
	}
	return unfinished.orFailed(ok)
}

// pauseAfterScan returns the pause after a scan of the given duration. While the node is busy with
// saves, empty scans are spread over the minute, because scanning a million agents takes seconds of
// CPU time.
func (j *Janitor) pauseAfterScan(took time.Duration) time.Duration {
	if len(j.pass.due) > 0 || !j.Pacer.IsBusy() {
		return pauseFactor * took
	}
	return emptyScanPauseFactor * took / time.Duration(j.pass.speedup())
}

// scan searches the next agents for versions that retention no longer keeps. It ends or starts a
// pass over all agents as necessary.
func (j *Janitor) scan() outcome {
	p := &j.pass
	if p.ending {
		if p.pruned > 0 {
			j.term.Logger.Info("retention removed versions", "versions", p.pruned, "duration", time.Since(p.started).Round(time.Millisecond))
		}
		result := finished.orFailed(!p.skipped)
		*p = pass{started: p.started, stamp: p.stamp}
		j.counts.unpruned.Store(0)
		return result
	}
	err := j.view(func(v view) error {
		if isPaused(v) {
			return errPaused
		}
		stamp := v.RetentionStamp()
		if !p.running || p.stamp != stamp {
			if stamp == p.stamp && time.Since(p.started) < j.prunable.interval(v.Info().Revision) && !j.areDisksFilling() {
				return errNotDue
			}
			if err := j.prunable.begin(v, j.term.Now()); err != nil {
				return err
			}
			*p = pass{started: time.Now(), running: true, stamp: stamp, isFirst: stamp != p.stamp, began: v.Info().Revision}
		}
		p.revision = v.Info().Revision
		items, more, err := j.prunable.next(v, j.term.Now())
		if err != nil {
			return err
		}
		p.due, p.ending = items, !more
		if p.pruned > 0 {
			j.counts.unpruned.Store(j.prunable.remaining(v.Info().Agents))
		}
		return nil
	})
	switch {
	case errors.Is(err, errPaused):
		j.counts.unpruned.Store(0)
		return finished
	case errors.Is(err, errNotDue):
		return notDue
	case err != nil:
		j.term.Logger.Warn("failed to scan for versions to remove", "error", err)
		return failed
	}
	p.gaps = gapsOf(p.due)
	return unfinished
}

// fillingShare is the fraction of the spare disk space whose use starts a pass before its time.
const fillingShare = 8

// areDisksFilling reports whether the cluster has used 1/fillingShare of its spare space since the last
// pass. On small disks, the versions that accumulate during passInterval would not fit.
func (j *Janitor) areDisksFilling() bool {
	if j.Spare == nil {
		return false
	}
	p, spare := &j.pass, j.Spare()
	p.maxSpare = max(p.maxSpare, spare)
	return p.maxSpare > 0 && p.maxSpare-spare > p.maxSpare/fillingShare
}

// These errors end a scan early.
var (
	errNotDue = errors.New("no pass is due")
	errPaused = errors.New("retention is paused")
)

// speedup returns the factor by which the retention pass increases its pace. A pass that outlasts
// the interval between passes is not keeping up with new saves, and the disks would fill.
func (p *pass) speedup() int { return min(1+int(time.Since(p.started)/passInterval), maxSpeedup) }

// isGaining reports whether the pass removes a backlog much faster than clients write. The duration of
// such a pass does not indicate that retention falls behind, and a higher pace would only delay saves.
func (p *pass) isGaining() bool {
	writes := max(p.revision-p.began, p.commands) - p.commands
	return p.isFirst && p.pruned >= minLead*uint64(writes)
}

// group dequeues the prune commands for one log entry. The parameter numbers is the approximate max
// number of versions to remove, and agents is the max number of agents.
func (p *pass) group(numbers, agents int) (group []history.Prune) {
	for left := numbers; left > 0 && len(p.due) > 0 && len(group) < agents; left -= agentCost {
		item := &p.due[0]
		c := history.Prune{Agent: item.Agent, Stamp: p.stamp}
		for left > 0 && len(item.Ranges) > 0 {
			r := &item.Ranges[0]
			n := min(r.To-r.From+1, uint64(left))
			c.Ranges = append(c.Ranges, history.NumberRange{From: r.From, To: r.From + n - 1})
			left -= int(n)
			if r.From += n; r.From > r.To {
				item.Ranges = item.Ranges[1:]
			}
		}
		if len(item.Ranges) == 0 {
			p.due = p.due[1:]
		}
		group = append(group, c)
	}
	return group
}
