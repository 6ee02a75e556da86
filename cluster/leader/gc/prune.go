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
	// passEvery is how often all agents are looked at for versions that
	// retention no longer keeps.
	passEvery = time.Minute
	// scanAgents is how many of them are looked at in one view.
	scanAgents = 100
	// emptyScanShare is the rest after a scan that found nothing, in times that the scan took.
	emptyScanShare = 12
	// maxGroup is the most agents that are pruned in one entry without a hurry, and
	// agentCost what one costs, in numbers.
	maxGroup  = 32
	agentCost = 4
)

// pass is one look at all agents. The zero value is none.
type pass struct {
	started time.Time
	running bool
	// stamp is that of the retention policies by which the pass goes.
	stamp uint64
	// last is the agent that it has come to, due what it found and has not
	// removed yet.
	last hawser.AgentID
	due  []history.Prunable
	// ending is set when no agents come after last.
	ending bool
	pruned uint64
}

// prune does a step of a pass: it looks for more, or removes something.
func (j *Janitor) prune(ctx context.Context) bool {
	if len(j.pass.due) == 0 {
		start := time.Now()
		return j.scan() && async.Sleep(ctx, j.restAfterScan(time.Since(start)))
	}
	j.pace.hurry = j.pass.hurry()
	group := j.pass.group(j.pace.numbers, maxGroup*j.pace.hurry)
	commands := make([]fsm.Command, len(group))
	for i := range group {
		commands[i] = &group[i]
	}
	results, _ := j.submitAll(ctx, commands)
	ok, refused := true, false
	for _, res := range results {
		ok = ok && (res.Err == nil || errors.Is(res.Err, hawser.ErrNotFound)) // of a deleted agent nothing is due
		refused = refused || errors.Is(res.Err, hawser.ErrRefused)
		j.pass.pruned += res.Pruned
		j.counts.pruned.Add(int64(res.Pruned))
	}
	switch {
	case refused: // a policy has changed
		j.pass = pass{}
	case !ok:
		// As with a full queue. The pass goes on with the next agents: if it began anew each time, the last
		// of a million would never have their turn beside load. The next pass does what is left.
		j.pass.due = nil
	}
	return ok && ctx.Err() == nil
}

// restAfterScan returns how long to rest after a scan that took so long. Beside saves, scans that
// find nothing are spread over the minute: those of a million agents take seconds of processor time.
func (j *Janitor) restAfterScan(took time.Duration) time.Duration {
	if len(j.pass.due) > 0 || !j.Pacer.IsBusy() {
		return shareOfTime * took
	}
	return emptyScanShare * took / time.Duration(j.pass.hurry())
}

// scan looks at the next agents, and ends or begins a pass. It reports whether
// there is more to do.
func (j *Janitor) scan() bool {
	p := &j.pass
	err := j.view(func(v view) error {
		stamp := v.RetentionStamp()
		if p.running && p.ending {
			if p.pruned > 0 {
				j.term.Logger.Info("retention removed versions", "versions", p.pruned, "duration", time.Since(p.started).Round(time.Millisecond))
			}
			*p = pass{started: p.started, stamp: p.stamp}
		}
		if !p.running || p.stamp != stamp {
			if stamp == p.stamp && time.Since(p.started) < passEvery {
				return errNothing
			}
			*p = pass{started: time.Now(), running: true, stamp: stamp}
		}
		items, last, more, err := v.PruneScan(p.last, scanAgents, j.term.Now())
		if err != nil {
			return err
		}
		p.due, p.last, p.ending = items, last, !more
		return nil
	})
	if err != nil && !errors.Is(err, errNothing) {
		j.term.Logger.Warn("looking for versions to remove failed", "error", err)
	}
	if err != nil {
		return false
	}
	for _, item := range p.due {
		j.noteDeadWeight(item.Agent)
	}
	return true
}

// errNothing ends a look that has nothing to do.
var errNothing = errors.New("nothing to do")

// hurry returns how urgent a pass is. One that takes longer than the time to the next one does not
// keep up with what is saved meanwhile, and the disks would fill.
func (p *pass) hurry() int { return min(1+int(time.Since(p.started)/passEvery), maxHurry) }

// group takes what is due off the pass for one entry that is worth about so
// many numbers, of so many agents at most.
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
