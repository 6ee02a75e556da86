// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// recordDelay is the time after which an undecided transaction gets its record. Its initiator hears nothing
// until then, and treats 500 ms of silence as an unresponsive node.
const recordDelay = 200 * time.Millisecond

// txn is a transaction that is undecided, or that lacks an acknowledgement.
type txn struct {
	attemptKey
	// order is the transaction's place in every line, which it has got at the time entered.
	order   uint64
	entered time.Time
	// deadline is cluster time in Unix nanoseconds.
	deadline int64
	parts    []part
	// storesVotes is set if each vote must be stored by a command of its own.
	storesVotes bool

	// request is nil once the transaction has a record. Until then, recordAt is the time at which it must get
	// one, and outcome is not done.
	request  *twophase.BeginTxn
	recordAt time.Time
	outcome  *outcome
	// begunRev is the revision of the record, or 0 if that is not known yet.
	begunRev uint64

	// proposals lists the commands in flight, oldest first. No new command is proposed before notBefore.
	proposals []proposal
	notBefore time.Time
	// isOver is set once the scheduler has forgotten the transaction.
	isDecided, isOver bool
}

// outcome is the end of a transaction's time in memory: its decision, its record or its refusal. result and
// err are valid once done is closed.
type outcome struct {
	done   chan struct{}
	result fsm.Result
	err    error
}

// part is one agent's share in a transaction.
type part struct {
	txn   *txn
	index int
	line  *line
	// ask is the open ask, or nil.
	ask *ask
	// isStored is set if the agent has a stored yes. owes is set if it has not acknowledged the decision.
	isStored, owes bool
	// isAside is set while the part lets the line's other transactions pass.
	isAside bool
	// hasAgreed is set if the latest answer was a yes, even if that is void. waited is the longest time that
	// the agent has needed for an answer.
	hasAgreed bool
	waited    time.Duration
	// failures counts the answers that have failed, and failure describes the latest. The agent is not asked
	// again before notBefore.
	failures  uint32
	failure   string
	notBefore time.Time
	// needsWhole is set if the state machine has refused a delta.
	needsWhole bool
}

// arrive takes a request, and sets its arrival. It returns nil if the caller must propose the request.
// Otherwise the caller waits for the outcome, which answers the request if isAnswer is set. If it is not set, an
// earlier request gets its record first, and the caller then calls arrive again.
func (s *scheduler) arrive(b *twophase.BeginTxn) (_ *outcome, isAnswer bool, err error) {
	if earlier := s.rivalOf(b); earlier != nil {
		if isRetry(b, earlier.request) {
			return earlier.outcome, true, nil
		}
		return s.expose(earlier), false, nil
	}
	s.lastAttempt = max(s.lastAttempt+1, uint64(max(s.clusterTime, 0)/int64(time.Microsecond)))
	b.Arrival = twophase.Arrival{Attempt: s.lastAttempt}
	if !s.isFollowing {
		return nil, false, nil
	}
	seen := make([]uint64, len(b.Participants))
	hasAllVoters := true
	for i, task := range b.Participants {
		l := s.lineOf(task.Agent)
		l.isStale = true
		s.updateVoter(l)
		seen[i] = l.status.Seen
		if l.hasVoter() {
			b.Arrival.InMemory |= 1 << i
		} else {
			hasAllVoters = false
		}
	}
	if b.Arrival.InMemory == 0 || !s.env.isNew(b, s.clusterTime) {
		return nil, false, nil
	}
	overloaded, err := s.admit(b)
	if err != nil || !hasAllVoters || b.Manual {
		return nil, false, err
	}
	b.Arrival.Seen = seen
	t := s.begin(b)
	if overloaded >= 0 {
		s.shed(t, overloaded)
	}
	return t.outcome, true, nil
}

// rivalOf returns the transaction without a record that has the request's ID or its place in a step, or nil.
func (s *scheduler) rivalOf(b *twophase.BeginTxn) *txn {
	if t := s.unrecorded[b.ID]; t != nil || b.Step == nil {
		return t
	}
	return s.bySteps[stepOf(b)]
}

func stepOf(b *twophase.BeginTxn) table.TxnStep {
	origin := b.Origin()
	origin.Epoch = 0
	return origin
}

// isRetry reports whether two requests differ only in their arrivals.
func isRetry(b, earlier *twophase.BeginTxn) bool {
	again := *b
	again.Arrival = earlier.Arrival
	return slices.Equal(table.Encode(nil, &again), table.Encode(nil, earlier))
}

// begin begins a transaction in memory.
func (s *scheduler) begin(b *twophase.BeginTxn) *txn {
	t := &txn{
		attemptKey: attemptKey{b.ID, b.Arrival.Attempt}, deadline: b.Deadline, parts: make([]part, len(b.Participants)),
		request: b, recordAt: s.now.Add(recordDelay), outcome: &outcome{done: make(chan struct{})},
	}
	s.unrecorded[b.ID] = t
	if b.Step != nil {
		s.bySteps[stepOf(b)] = t
	}
	s.enter(t, func(i int) hawser.AgentID { return b.Participants[i].Agent })
	s.review(t)
	return t
}

// enter puts a new transaction at the end of its participants' lines.
func (s *scheduler) enter(t *txn, agent func(int) hawser.AgentID) {
	s.lastOrder++
	t.order = s.lastOrder
	t.entered = s.now
	s.txns = append(s.txns, t)
	for i := range t.parts {
		l := s.lineOf(agent(i))
		t.parts[i] = part{txn: t, index: i, line: l}
		l.parts = append(l.parts, &t.parts[i])
		l.users++
	}
}

// expose makes a transaction without a record get one as soon as possible, unless it is decided first.
func (s *scheduler) expose(t *txn) *outcome {
	result := t.outcome
	t.recordAt = s.now
	s.proposeIfDue(t)
	return result
}

// answer ends the time in memory of a transaction without a record.
func (s *scheduler) answer(t *txn, result fsm.Result, err error) {
	delete(s.unrecorded, t.id)
	if t.request.Step != nil {
		delete(s.bySteps, stepOf(t.request))
	}
	t.request = nil
	t.outcome.result = result
	t.outcome.err = err
	close(t.outcome.done)
}

// leaveLine takes a part out of its line. An ask that is proposed stays until its result arrives.
func (s *scheduler) leaveLine(p *part) {
	l := p.line
	if at := slices.Index(l.parts, p); at >= 0 {
		l.parts = slices.Delete(l.parts, at, at+1)
	}
	if p.ask != nil && !p.ask.isProposed {
		s.void(l, slices.Index(l.asks, p.ask))
	}
	s.wake(l)
}

// forget removes a transaction that needs nothing further.
func (s *scheduler) forget(t *txn) {
	t.isDecided = true
	t.isOver = true
	if s.recorded[t.id] == t {
		delete(s.recorded, t.id)
	}
	for i := range t.parts {
		p := &t.parts[i]
		if p.ask != nil && p.ask.isCounted {
			s.drop(p.ask)
		}
		s.leaveLine(p)
		p.line.users--
	}
}

// describe adds the votes in memory to the description of a pending transaction.
func (s *scheduler) describe(info *hawser.TxnInfo) {
	t := s.recorded[info.ID]
	if t == nil || t.attempt != info.Attempt || info.State != hawser.TxnPending {
		return
	}
	for i := range t.parts {
		p, shown := &t.parts[i], &info.Participants[i]
		if shown.Vote != hawser.VoteNone || !p.line.hasVoter() {
			continue
		}
		shown.Waiting = p.line.ahead(p)
		if p.hasAgreed {
			shown.Vote = hawser.VoteYes
			shown.Reason = ""
			shown.Waiting = hawser.TxnID{}
			_, shown.Epoch = hawser.SplitToken(p.line.voter.fence)
		} else if p.failure != "" {
			shown.Reason = p.failure
		}
	}
}
