// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
)

// proposal is one command on its way and the caller that waits for it.
type proposal struct {
	encoded []byte
	// done has room for one signal, sent once by whoever ends the proposal, after
	// result and err are written.
	done   chan struct{}
	result fsm.Result
	err    error
	// patient: it may wait for others to go with; see ballots.
	patient bool
	// agent is the one that the command saves, zero for none; see pace.
	agent hawser.AgentID

	// Guarded by Proposer.mu. in is the queue that the proposal waits in, else nil; since when.
	in    *queue
	since time.Time
	// proposed is when it was taken from its queue.
	proposed   time.Time
	prev, next *proposal
}

// end tells the waiter, if it is still there. The sender must not touch the
// proposal afterwards.
func (c *proposal) end() { c.done <- struct{}{} }

// queue is a list of proposals in order of arrival, from which each can be taken
// at once. Guarded by Proposer.mu.
type queue struct {
	first, last *proposal
	count       int
	bytes       int
	// patient is how many of them are.
	patient int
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
	if c.patient {
		q.patient++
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
	if c.patient {
		q.patient--
	}
	q.bytes -= len(c.encoded)
}

// drain takes all proposals out.
func (q *queue) drain() []*proposal {
	proposals := make([]*proposal, 0, q.count)
	for q.first != nil {
		proposals = append(proposals, q.first)
		q.remove(q.first)
	}
	return proposals
}

// batch is the proposals of one entry, from registration until somebody takes it
// out of Proposer.mu.registered. From then on it belongs to the taker.
type batch struct {
	proposals []*proposal
	// bulk says that they came from the bulk lane.
	bulk     bool
	deadline time.Time
	// queued is how long the first of the proposals had waited.
	queued time.Duration
}

// age returns for how long the batch has been with raft.
func (b *batch) age(now time.Time) time.Duration { return now.Sub(b.deadline) + applyTimeout }

// fail ends all proposals with one error. They are not used again: the loop may still be
// reading their buffers.
func fail(proposals []*proposal, err error) {
	for _, c := range proposals {
		c.err = err
		c.end()
	}
}
