// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"context"
	"time"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/table"
)

const (
	// sampleTimeout bounds one attempt to learn the voters' clocks.
	sampleTimeout = 500 * time.Millisecond
	// samplingTime bounds the attempts, unless machine time has never begun.
	samplingTime = 3 * time.Second
	// startPause is the pause after a failed attempt to start.
	startPause = 50 * time.Millisecond
	// startTimeout is how long a LeaderStart may take before it is proposed
	// again: raft drops entries silently while it transfers leadership.
	startTimeout = time.Second
)

// start is how far a leader is with the first entry of its term.
type start struct {
	id      fsm.BatchID // of every attempt in this term
	began   time.Time
	due     time.Time // of the next attempt
	samples int       // failed attempts to learn the voters' clocks
}

// ReadyTerm returns the term in which this node leads and whose LeaderStart its
// own machine has applied, else 0.
func (p *Proposer) ReadyTerm() uint64 { return p.ready.Load() }

// AwaitTerm returns the ready term as soon as that is another than known, and 0 when
// ctx has ended.
func (p *Proposer) AwaitTerm(ctx context.Context, known uint64) uint64 {
	for {
		p.mu.Lock()
		ready, changed := p.ready.Load(), p.mu.readyChanged
		p.mu.Unlock()
		if ready != known {
			return ready
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0
		}
	}
}

func (p *Proposer) setReadyLocked(term uint64) {
	if p.ready.Swap(term) != term {
		close(p.mu.readyChanged)
		p.mu.readyChanged = make(chan struct{})
	}
}

// OnLeadership takes a change of leadership. It must be called in order. It
// does not block.
func (p *Proposer) OnLeadership(l Leadership) {
	p.mu.Lock()
	if p.mu.closed || l.Leader && l.Term == p.mu.term {
		p.mu.Unlock()
		return
	}
	queued, handed := p.stepDownLocked()
	if l.Leader {
		p.mu.term = l.Term
		now := time.Now()
		p.mu.start = start{id: p.nextIDLocked(), began: now, due: now}
	}
	p.wakeLoop()
	p.mu.Unlock()
	fail(queued, notLeader())
	fail(handed, unknown("leadership changed before the command was applied"))
}

// stepDownLocked ends the term and returns the proposals that the caller must
// fail: those that wait and those of registered batches.
func (p *Proposer) stepDownLocked() (queued, handed []*proposal) {
	p.setReadyLocked(0)
	p.mu.term = 0
	queued = p.drainLocked()
	for id, b := range p.mu.registered {
		delete(p.mu.registered, id)
		handed = append(handed, b.proposals...)
	}
	p.mu.bulkOut = 0
	p.mu.stats.Unknown += uint64(len(handed))
	p.settleLocked()
	return queued, handed
}

func (p *Proposer) startingLocked() bool { return p.mu.term != 0 && p.ready.Load() == 0 }

// startTerm proposes the first entry of a term when that is due.
func (p *Proposer) startTerm(ctx context.Context) {
	p.mu.Lock()
	term, begin := p.mu.term, p.mu.start
	due := p.startingLocked() && !time.Now().Before(begin.due)
	p.mu.Unlock()
	if !due || !p.clocksKnown(ctx, term, begin) {
		return
	}
	if p.cfg.Raft.Term() != term {
		p.postpone(term, startPause, begin.samples) // OnLeadership is about to come
		return
	}
	next := startTimeout
	if err := p.cfg.Raft.Propose(p.firstEntry(term, begin.id)); err != nil {
		p.cfg.Logger.Debug("raft did not take the first entry of a term", "term", term, "error", err)
		next = startPause
	}
	p.postpone(term, next, begin.samples)
}

// firstEntry returns a batch with the term's LeaderStart, under whose stamp
// machine time may step forward.
func (p *Proposer) firstEntry(term uint64, id fsm.BatchID) []byte {
	begin := &fsm.LeaderStart{Term: term, Node: p.cfg.Node, ClusterID: p.cfg.ClusterID(), Generation: p.cfg.Generation()}
	if p.cfg.Why != nil && p.cfg.Machine.Info().Level >= table.Level2 {
		begin.Reason = p.cfg.Why()
	}
	command := fsm.AppendCommand(nil, begin)
	stamp := p.cfg.Clock.Reset(p.cfg.Machine.Info().Time)
	return fsm.AppendBatch(make([]byte, 0, len(command)+entryOverhead), id, stamp, [][]byte{command})
}

// clocksKnown asks the voters for their clocks and reports whether to go on.
// After [samplingTime] it goes on without, except where machine time would begin at
// nothing. It then goes on from where it was, however long nobody led, and catches up
// slowly. So failures that come at once, from voters that have just started, do not count.
func (p *Proposer) clocksKnown(ctx context.Context, term uint64, begin start) bool {
	if p.cfg.Sample == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	err := p.cfg.Sample(ctx, term)
	if err == nil {
		return true
	}
	isLast := time.Since(begin.began) >= samplingTime
	if begin.samples == 0 || isLast {
		p.cfg.Logger.Warn("the voters do not tell their clocks", "term", term, "attempt", begin.samples+1, "error", err)
	}
	if isLast && unixNano(p.cfg.Machine.Info().Time) > 0 {
		return true
	}
	p.postpone(term, startPause, begin.samples+1)
	return false
}

func (p *Proposer) postpone(term uint64, by time.Duration, samples int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.term == term {
		p.mu.start.due, p.mu.start.samples = time.Now().Add(by), samples
	}
}

// startedLocked sets the ready term if a is the LeaderStart that this process
// proposed for the term in which it leads.
func (p *Proposer) startedLocked(a *fsm.Applied) bool {
	if !p.startingLocked() || a.ID != p.mu.start.id || a.Term != p.mu.term {
		return false
	}
	if p.cfg.Raft.Term() != p.mu.term || !p.cfg.Raft.IsLeader() || len(a.Results) != 1 {
		return false
	}
	if err := a.Results[0].Err; err != nil {
		p.cfg.Logger.Error("the state machine refuses this leader", "term", a.Term, "error", err)
		return false
	}
	p.cfg.Clock.Raise(p.cfg.Machine.Info().Time)
	p.setReadyLocked(p.mu.term)
	return true
}

// Pause refuses further commands with CodeUnavailable and waits until nothing
// is queued or under way, for a transfer of leadership. If ctx ends first it
// returns CodeDeadline or CodeCanceled. In either case commands are refused
// until Resume.
func (p *Proposer) Pause(ctx context.Context) error {
	p.mu.Lock()
	p.mu.pauses++
	if p.mu.idle == nil {
		p.mu.idle = make(chan struct{})
	}
	idle := p.mu.idle
	p.nudgeLocked(time.Now()) // the callers that an entry waits for would be refused
	p.settleLocked()
	p.mu.Unlock()
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return ended(ctx.Err())
	}
}

// Resume ends a Pause. Commands are taken again when each Pause has been ended.
func (p *Proposer) Resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.pauses--
}

// settleLocked tells who waits in Pause when nothing is left to wait for.
func (p *Proposer) settleLocked() {
	if p.mu.idle != nil && p.mu.normal.count+p.mu.bulk.count == 0 && len(p.mu.registered) == 0 {
		close(p.mu.idle)
		p.mu.idle = nil
	}
}
