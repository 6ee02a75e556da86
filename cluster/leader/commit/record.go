// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/layout"
)

// acknowledgeDelay is the time for which a served agent's decision is left to the workers with stored votes.
// It is also the pause between two attempts to acknowledge.
const acknowledgeDelay = time.Second

// applied handles the results of applied commands. The environment must show exactly the state after them.
func (s *scheduler) applied(entries []fsm.Applied) {
	if !s.isFollowing {
		return
	}
	var changed []hawser.TxnID
	for i := range entries {
		for k, command := range entries[i].Commands {
			res := &entries[i].Results[k]
			s.takeResult(command, res)
			changed = s.noteEvents(res.Events, changed)
			if res.Txn != nil && s.recorded[res.Txn.ID] != nil {
				s.takeDecision(res.Txn)
				changed = append(changed, res.Txn.ID)
			}
			if _, isImport := command.(*history.ImportEnd); isImport {
				s.load()
			}
		}
	}
	for _, id := range slices.Compact(changed) {
		s.follow(id, s.env.record(id))
	}
}

// takeDecision handles the decision in a result about a followed transaction, if the result has one. The record
// may already be gone, because a sweep can share the batch with a commit just before the deadline.
func (s *scheduler) takeDecision(info *hawser.TxnInfo) {
	if t := s.recorded[info.ID]; t.attempt == info.Attempt && info.State.Decided() {
		s.decide(t, info)
	}
}

// noteEvents marks the lines whose status has changed, and appends the changed records to changed.
func (s *scheduler) noteEvents(events []hawser.Event, changed []hawser.TxnID) []hawser.TxnID {
	for i := range events {
		e := &events[i]
		switch e.Kind { //nolint:exhaustive // no other event changes a status
		case hawser.EventTxnBegun, hawser.EventTxnCommitted, hawser.EventTxnAborted:
			id := hawser.TxnID{Namespace: e.Name.Namespace, ID: e.Txn}
			if e.Kind == hawser.EventTxnBegun || s.recorded[id] != nil {
				changed = append(changed, id)
			}
		case hawser.EventVersionSaved, hawser.EventAgentDeleted, hawser.EventClaimGranted, hawser.EventClaimEnded:
			agent := hawser.AgentID{Namespace: e.Name.Namespace, Name: strings.TrimPrefix(e.Name.Name, layout.RecordPrefix)}
			if l := s.lines[agent]; l != nil {
				l.isStale = true
				s.wake(l)
				if e.Kind == hawser.EventClaimEnded {
					s.updateVoter(l)
				}
			}
		}
	}
	return changed
}

// load begins to follow all unfinished records.
func (s *scheduler) load() {
	s.isFollowing = true
	records := s.env.unfinished()
	slices.SortFunc(records, func(a, b *twophase.Recorded) int { return cmp.Compare(a.BegunRev, b.BegunRev) })
	for _, rec := range records {
		s.follow(rec.ID, rec)
	}
}

// follow updates the transaction with an ID from its record, which may be nil.
func (s *scheduler) follow(id hawser.TxnID, rec *twophase.Recorded) {
	t := s.recorded[id]
	if t != nil && (rec == nil || rec.Attempt != t.attempt) {
		s.forget(t)
		t = nil
	}
	if rec == nil || (t == nil && rec.Done) {
		return
	}
	if t == nil {
		t = &txn{
			attemptKey: attemptKey{rec.ID, rec.Attempt}, deadline: rec.DeadlineAt.UnixNano(), storesVotes: rec.Manual,
			parts: make([]part, len(rec.Participants)),
		}
		s.enter(t, func(i int) hawser.AgentID { return rec.Participants[i].Agent })
		s.addRecorded(t)
	}
	t.begunRev = rec.BegunRev
	s.invalidateLines(t)
	if rec.State.Decided() {
		if s.decide(t, &rec.TxnInfo); rec.Done {
			s.forget(t)
		}
		return
	}
	for i := range t.parts {
		p := &t.parts[i]
		s.updateVoter(p.line)
		if !p.isStored && rec.Participants[i].Vote == hawser.VoteYes {
			p.isStored = true
			s.leaveLine(p)
		}
	}
	s.review(t)
}

func (s *scheduler) addRecorded(t *txn) {
	if earlier := s.recorded[t.id]; earlier != nil {
		s.forget(earlier)
	}
	s.recorded[t.id] = t
}

// decide passes a decision to the voters. It may be called again when an agent has acknowledged.
func (s *scheduler) decide(t *txn, info *hawser.TxnInfo) {
	isNew := !t.isDecided
	hasTimedOut := info.State == hawser.TxnAborted && s.clusterTime >= t.deadline
	t.isDecided = true
	for i := range t.parts {
		p, decided := &t.parts[i], &info.Participants[i]
		p.owes = !decided.Acknowledged
		if !isNew {
			continue
		}
		p.notBefore = s.now
		isWasted := hasTimedOut && p.ask != nil && !p.isAside
		switch a := p.ask; {
		case a != nil && a.isCounted && info.State == hawser.TxnCommitted:
			a.done = &hawserv1.VoteDone{Ask: a.number, Committed: true, Version: decided.Version}
			a.isCounted = false
		case a != nil && a.isCounted:
			s.drop(a)
		case decided.Version != 0 && p.line.owner.session != nil: // the vote of a previous owner has committed
			p.line.needsReady = true
		}
		s.leaveLine(p)
		if isWasted {
			s.shedLate(p.line)
		}
	}
}

// acknowledge acknowledges a decision for the participants that vote in memory now. Their stored vote was that
// of a previous owner, and their voter has nothing to do after a decision.
func (s *scheduler) acknowledge(t *txn) {
	for i := range t.parts {
		p := &t.parts[i]
		v := p.line.voter
		due := p.notBefore
		if v.fence == 0 {
			due = due.Add(acknowledgeDelay)
		}
		if !p.owes || v.session == nil || s.now.Before(due) {
			continue
		}
		rec := s.env.record(t.id)
		if rec == nil {
			return
		}
		p.notBefore = s.now.Add(acknowledgeDelay)
		_ = s.env.propose(&twophase.AcknowledgeTxn{ // after a failure, a later tick tries again
			ID: t.id, Attempt: t.attempt, Agent: p.line.agent, Committed: rec.State == hawser.TxnCommitted, Fence: v.fence, IfUnowned: v.fence == 0,
		})
	}
}
