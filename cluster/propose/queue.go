// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
)

// proposal is a pending command and its waiting caller.
type proposal struct {
	encoded []byte
	// done has capacity 1. The goroutine that completes the proposal sends on it once, after
	// writing result and err.
	done   chan struct{}
	result fsm.Result
	err    error
	// delay is the time that the command may wait so that it shares a log entry with later commands;
	// see voteTracker and groupTracker.
	delay time.Duration
	// isLast is set if the caller sends no further command right after the result. That holds for
	// the begin of a transaction and a vote (see turns), and for an append to an output stream,
	// whose writer then pauses.
	isLast bool
	// isSmallWrite is the result of the function with that name.
	isSmallWrite bool
	// agent is the agent that saves or votes, or zero. The pacer uses it to detect callers that
	// submit again after each result.
	agent hawser.AgentID
	// onProposed is the function of [WithProposed], or nil.
	onProposed func()

	// in is the queue that holds the proposal, or nil. since is the time when the proposal was
	// queued. Both fields are guarded by Proposer.mu.
	in    *queue
	since time.Time
	// proposed is the time when the proposal was taken from its queue.
	proposed   time.Time
	prev, next *proposal
}

// end notifies the caller, if it is still waiting. The proposal must not be used afterwards.
func (c *proposal) end() { c.done <- struct{}{} }

// queue is a FIFO list of proposals with constant-time removal. It is guarded by Proposer.mu.
type queue struct {
	first, last *proposal
	count       int
	bytes       int
	// delayable counts the queued proposals that may wait to share a log entry with later commands.
	delayable int
}

func (q *queue) push(c *proposal) {
	c.in, c.prev, c.next, c.since = q, q.last, nil, time.Now()
	if q.last == nil {
		q.first = c
	} else {
		q.last.next = c
	}
	q.last = c
	q.count++
	if c.delay > 0 {
		q.delayable++
	}
	q.bytes += len(c.encoded)
}

func (q *queue) remove(c *proposal) {
	if c.prev == nil {
		q.first = c.next
	} else {
		c.prev.next = c.next
	}
	if c.next == nil {
		q.last = c.prev
	} else {
		c.next.prev = c.prev
	}
	c.in, c.prev, c.next = nil, nil, nil
	q.count--
	if c.delay > 0 {
		q.delayable--
	}
	q.bytes -= len(c.encoded)
}

// delayEnd returns the earliest time at which the delay of a proposal ends. q must not be empty.
func (q *queue) delayEnd() time.Time {
	earliest := q.first.since.Add(q.first.delay)
	for c := q.first.next; c != nil; c = c.next {
		if end := c.since.Add(c.delay); end.Before(earliest) {
			earliest = end
		}
	}
	return earliest
}

// drain removes and returns all proposals.
func (q *queue) drain() []*proposal {
	proposals := make([]*proposal, 0, q.count)
	for q.first != nil {
		proposals = append(proposals, q.first)
		q.remove(q.first)
	}
	return proposals
}

// batch holds the proposals of one entry. The goroutine that removes it from Proposer.mu.registered
// owns it from then on.
type batch struct {
	proposals []*proposal
	// bulk is set if the batch's proposals came from the queue for bulk commands.
	bulk     bool
	deadline time.Time
	// queued is the time that the batch's first proposal spent in the queue.
	queued time.Duration
	// size is the size of the batch's commands. ahead is the size of the batches that were already in
	// flight when it was proposed.
	size, ahead int
}

// flight counts the batches that one lane has in flight, and their bytes.
type flight struct{ entries, bytes int }

// age returns how long the batch has been in flight.
func (b *batch) age(now time.Time) time.Duration { return now.Sub(b.deadline) + applyTimeout }

// fail completes all proposals with err. They are not reused, because the loop may still be reading
// their buffers.
func fail(proposals []*proposal, err error) {
	for _, c := range proposals {
		c.err = err
		c.end()
	}
}
