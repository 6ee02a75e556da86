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

// environment connects a scheduler to the state machine. Its reads return the applied state, which may be
// ahead of the results that the scheduler has received.
type environment interface {
	voterStatus(hawser.AgentID) twophase.VoterStatus
	isNew(b *twophase.BeginTxn, now int64) bool
	record(hawser.TxnID) *twophase.Recorded
	unfinished() []*twophase.Recorded
	payload(id hawser.TxnID, participant int) []byte
	committedVersion(id hawser.TxnID, attempt uint64, agent hawser.AgentID) (version uint64, hasCommitted bool)
	committedHead(hawser.AgentID) uint64
	// propose queues a command behind all earlier ones. After nil, the scheduler later gets either the
	// command's result, or a call of [scheduler.rejected].
	propose(fsm.Command) error
}

// scheduler decides whom to ask, and what to propose. Its caller sets the times, makes any calls, and then
// calls [scheduler.run]. It is not safe for concurrent use.
type scheduler struct {
	env environment
	// now is the local time, and clusterTime is the cluster's time in Unix nanoseconds.
	now         time.Time
	clusterTime int64

	// txns holds the transactions in the order of their arrival. Each tick removes those that are over.
	txns []*txn
	// unrecorded and recorded index the transactions that are not over. bySteps indexes the unrecorded
	// transactions of steps, with the epoch 0.
	unrecorded, recorded map[hawser.TxnID]*txn
	bySteps              map[table.TxnStep]*txn
	// proposing holds the transactions with commands in flight, even if they are over.
	proposing map[attemptKey]*txn
	// isFollowing is set once the scheduler follows the records. That begins with the first session.
	isFollowing bool

	lines map[hawser.AgentID]*line
	// workers lists the sessions that vote for each served prefix.
	workers map[hawser.AgentID][]*session

	// lastAttempt, lastOrder and lastAsk are the latest numbers of their kinds.
	lastAttempt, lastOrder, lastAsk uint64
	// answerTime tracks the median time from an ask to its answer.
	answerTime time.Duration

	// woken lists the lines that may be able to advance, and mailed the sessions with new messages.
	woken  []*line
	mailed []*session
	// unreviewed lists the transactions in which a participant has got or lost its voter.
	unreviewed []*txn
}

type attemptKey struct {
	id      hawser.TxnID
	attempt uint64
}

func newScheduler(env environment) *scheduler {
	return &scheduler{
		env: env, unrecorded: map[hawser.TxnID]*txn{}, recorded: map[hawser.TxnID]*txn{}, bySteps: map[table.TxnStep]*txn{},
		proposing: map[attemptKey]*txn{}, lines: map[hawser.AgentID]*line{}, workers: map[hawser.AgentID][]*session{},
	}
}

// run advances the lines until none can.
func (s *scheduler) run() {
	for next := 0; next < len(s.woken) || len(s.unreviewed) > 0; {
		if last := len(s.unreviewed) - 1; last >= 0 {
			t := s.unreviewed[last]
			s.unreviewed = slices.Delete(s.unreviewed, last, last+1)
			s.review(t)
			continue
		}
		l := s.woken[next]
		next++
		l.isWoken = false
		s.advance(l)
	}
	clear(s.woken)
	s.woken = s.woken[:0]
}

func (s *scheduler) wake(l *line) {
	if !l.isWoken {
		l.isWoken = true
		s.woken = append(s.woken, l)
	}
}

// wakeAll makes every line with a transaction read its agent's status again.
func (s *scheduler) wakeAll() {
	for _, t := range s.txns {
		if !t.isOver {
			s.invalidateLines(t)
		}
	}
}

func (s *scheduler) invalidateLines(t *txn) {
	for i := range t.parts {
		t.parts[i].line.isStale = true
		s.wake(t.parts[i].line)
	}
}

// tick applies the rules that depend on the time.
func (s *scheduler) tick() {
	s.txns = slices.DeleteFunc(s.txns, func(t *txn) bool { return t.isOver })
	for _, t := range s.txns {
		if t.isDecided {
			s.acknowledge(t)
			continue
		}
		for i := range t.parts {
			if l := t.parts[i].line; l.hasSilentWorker(s.now) {
				s.wake(l)
			}
		}
		s.review(t)
	}
}
