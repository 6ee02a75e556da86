// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/hawserdb/hawser/fsm"
)

// entryOverhead is the maximum size of an entry excluding its commands.
const entryOverhead = 64

// maxIdle is the loop's sleep time when nothing has a deadline.
const maxIdle = time.Minute

// run is the main loop, and the only goroutine that passes entries to raft.
func (p *Proposer) run(ctx context.Context) {
	timer := time.NewTimer(maxIdle)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.wake:
		case <-timer.C:
		}
		p.expire(time.Now())
		p.startTerm(ctx)
		for p.proposeNext() {
		}
		timer.Reset(p.untilDeadline(time.Now()))
	}
}

// proposeNext builds an entry from queued commands and passes it to raft. It returns false if no
// entry is due or too many are in flight.
func (p *Proposer) proposeNext() bool {
	id, size, ok := p.register(time.Now())
	if !ok {
		return false
	}
	// Raft retains the entry, so its memory is never reused.
	entry := fsm.AppendBatch(make([]byte, 0, size+entryOverhead), id, p.cfg.Clock.Stamp(), p.encoded)
	clear(p.encoded)
	if !p.isRegistered(id) {
		return true // the node has lost the leadership, and has already reported an unknown outcome to the callers
	}
	if err := p.cfg.Raft.Propose(entry); err != nil {
		p.refuse(id, err)
	}
	return true
}

// register moves proposals from a queue to a new batch. It stores their encoded commands in
// p.encoded, and returns their total size.
func (p *Proposer) register(now time.Time) (id fsm.BatchID, size int, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	lane := p.nextLaneLocked(now)
	if lane == nil {
		return id, 0, false
	}
	if ready := p.ready.Load(); p.cfg.Raft.Term() != ready || !p.cfg.Raft.IsLeader() {
		// Raft has lost the leadership, and OnLeadership will report that soon.
		fail(p.drainLocked(), notLeader())
		p.signalIdleLocked()
		return id, 0, false
	}
	b := &batch{bulk: lane == &p.mu.bulk, queued: now.Sub(lane.first.since), deadline: now.Add(applyTimeout)}
	if !b.bulk {
		p.mu.pace.leave(lane.count, now)
		p.mu.overlap.lastProposed = now
	}
	p.encoded = p.encoded[:0]
	for c := lane.first; c != nil; c = lane.first {
		if size > 0 && (b.bulk || size+len(c.encoded) > p.cfg.maxBatchBytes) {
			break
		}
		lane.remove(c)
		c.proposed = now
		b.proposals = append(b.proposals, c)
		p.encoded = append(p.encoded, c.encoded)
		size += len(c.encoded)
		if c.onProposed != nil {
			c.onProposed()
		}
	}
	b.size = size
	b.ahead = p.mu.normalOut.bytes + p.mu.bulkOut.bytes
	id = p.nextIDLocked()
	p.mu.registered[id] = b
	out := p.flightLocked(b)
	out.entries++
	out.bytes += size
	p.mu.stats.Batches++
	p.mu.stats.Commands += uint64(len(b.proposals))
	p.mu.stats.EntryBytes += uint64(size)
	return id, size, true
}

// flightLocked returns the counts of b's lane.
func (p *Proposer) flightLocked(b *batch) *flight {
	if b.bulk {
		return &p.mu.bulkOut
	}
	return &p.mu.normalOut
}

// nextLaneLocked returns the queue, normal or bulk, whose commands go into the next entry. It
// returns nil if no entry is due or too many are in flight.
func (p *Proposer) nextLaneLocked(now time.Time) *queue {
	if due, ok := p.dueLocked(now); ok && !due.After(now) {
		return &p.mu.normal
	}
	if p.mu.bulk.first != nil && p.mayProposePartLocked(now) {
		return &p.mu.bulk
	}
	return nil
}

// dueLocked returns when the queued commands, other than bulk commands, are due to be proposed
// unless more arrive. It returns false if there are none, or if they must wait for an entry in
// flight.
func (p *Proposer) dueLocked(now time.Time) (due time.Time, ok bool) {
	q := &p.mu.normal
	if q.first == nil {
		return due, false
	}
	full := q.count >= p.cfg.fullCommands || q.bytes >= min(fullBytes, p.cfg.maxBatchBytes)
	earliest, ok := p.earliestLocked(full, now)
	switch {
	case !ok, earliest.After(now):
		return earliest, ok
	case p.mu.pace.waits(now) && q.bytes < p.cfg.maxBatchBytes && p.mu.pauses == 0:
		return p.mu.pace.until, true
	case q.delayable == q.count && !full:
		return q.delayEnd(), true
	}
	return now, true
}

// maybeWakeLocked wakes the loop if an entry is due or the next due time has changed.
func (p *Proposer) maybeWakeLocked(now time.Time) {
	if due, ok := p.dueLocked(now); ok && !due.Equal(p.mu.alarm) || p.nextLaneLocked(now) != nil {
		p.wakeLoop()
	}
}

func (p *Proposer) drainLocked() []*proposal {
	return append(p.mu.normal.drain(), p.mu.bulk.drain()...)
}

func (p *Proposer) nextIDLocked() (id fsm.BatchID) {
	p.mu.lastID++
	copy(id[:], p.instance[:])
	binary.BigEndian.PutUint64(id[8:], p.mu.lastID)
	return id
}

func (p *Proposer) isRegistered(id fsm.BatchID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.registered[id] != nil
}

// takeLocked unregisters a batch and returns it to the caller, which then owns it. It returns nil
// if the batch is not registered.
func (p *Proposer) takeLocked(id fsm.BatchID) *batch {
	b := p.mu.registered[id]
	if b != nil {
		delete(p.mu.registered, id)
		out := p.flightLocked(b)
		out.entries--
		out.bytes -= b.size
		p.signalIdleLocked()
	}
	return b
}

// refuse fails a batch that raft did not accept.
func (p *Proposer) refuse(id fsm.BatchID, err error) {
	p.mu.Lock()
	b := p.takeLocked(id)
	p.mu.Unlock()
	if b != nil {
		fail(b.proposals, rejectedError(err, p.cfg.Raft.IsLeader()))
	}
}

// expire fails the batches that were not applied in time.
func (p *Proposer) expire(now time.Time) {
	var late []*proposal
	p.mu.Lock()
	for id, b := range p.mu.registered {
		if !now.Before(b.deadline) {
			p.takeLocked(id)
			late = append(late, b.proposals...)
		}
	}
	p.mu.stats.Unknown += uint64(len(late))
	p.mu.Unlock()
	if len(late) > 0 {
		p.cfg.Logger.Warn("commands were not applied in time", "commands", len(late), "timeout", applyTimeout)
		fail(late, unknown("timed out waiting for the command to be applied; it may still be applied later"))
	}
}

// untilDeadline returns how long the Proposer's loop may sleep before its next deadline.
func (p *Proposer) untilDeadline(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := now.Add(maxIdle)
	for _, b := range p.mu.registered {
		if b.deadline.Before(next) {
			next = b.deadline
		}
	}
	if p.startingLocked() && p.mu.start.due.Before(next) {
		next = p.mu.start.due
	}
	if due, ok := p.dueLocked(now); ok && due.Before(next) {
		next = due
	}
	p.mu.alarm = next
	return max(next.Sub(now), 0)
}

// OnApplied receives the entries that the local state machine applied, in order, and completes
// their proposals. It does not block and does not retain applied.
func (p *Proposer) OnApplied(applied []fsm.Applied) {
	for i := range applied {
		a := &applied[i]
		p.mu.Lock()
		b := p.takeLocked(a.ID)
		started := p.startedLocked(a)
		now := time.Now()
		if b != nil {
			p.observeLocked(b, a.Results, now)
			p.maybeWakeLocked(now)
		}
		p.mu.Unlock()
		if b != nil {
			if p.cfg.OnEntry != nil {
				p.cfg.OnEntry(b.queued, b.age(now))
			}
			p.finish(b, a.Results)
		}
		if started {
			p.cfg.Logger.Info("ready to lead", "term", a.Term, "index", a.Index)
		}
	}
}

// finish delivers the results to the waiting callers.
func (p *Proposer) finish(b *batch, results []fsm.Result) {
	if len(results) != len(b.proposals) {
		fail(b.proposals, unknown("the state machine skipped the command"))
		return
	}
	for i, c := range b.proposals {
		c.result = results[i]
		c.end()
	}
}
