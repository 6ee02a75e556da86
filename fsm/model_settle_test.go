// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// This file models the transactions that begin in the leader's memory, and the votes in memory.

// decisionKey identifies the newest decision of one kind with an ID.
type decisionKey struct {
	id    hawser.TxnID
	state hawser.TxnState
}

func isSameRequest(a, b *twophase.BeginTxn) bool {
	return a.Deadline == b.Deadline && a.Manual == b.Manual && slices.EqualFunc(a.Participants, b.Participants, func(a, b twophase.TxnTask) bool {
		return a.Agent == b.Agent && bytes.Equal(a.Payload, b.Payload)
	})
}

// answerLogged returns the code for a request that a decision in the log answers, and reports whether one does.
func (m *model) answerLogged(c *twophase.BeginTxn, got hawser.Code) (code hawser.Code, isAnswered bool) {
	if m.level < table.Level11 {
		return hawser.CodeOK, false
	}
	isHeld := false
	for _, state := range []hawser.TxnState{hawser.TxnCommitted, hawser.TxnAborted} {
		t := m.decisions[decisionKey{c.ID, state}]
		switch {
		case t == nil:
		case !isSameRequest(t.begin, c):
			isHeld = isHeld || m.time < t.begin.Deadline
		case state == hawser.TxnCommitted && got == hawser.CodeTxnUndone: // see [model.isUndone]
			return got, true
		default:
			m.outcomes["repeated from the log"]++
			return hawser.CodeOK, true
		}
	}
	return hawser.CodeRequestMismatch, isHeld
}

// abortSinceArrival logs the abort of a new transaction that has ended since its arrival, and reports whether it has.
func (m *model) abortSinceArrival(t *modelTxn, notes []twophase.Note) bool {
	hasEnded := m.time >= t.begin.Deadline
	for i, seen := range t.begin.Arrival.Seen {
		p := &t.participants[i]
		a := m.agent(p.agent)
		if hasEnded || max(a.floor, a.cutVersion) <= seen {
			continue
		}
		hasEnded = true
		if a.floor > seen {
			p.vote = hawser.VoteNo
		}
		m.outcomes["ended since its arrival"]++
	}
	if hasEnded {
		m.reserveRevision()
		m.abort(t)
		t.addNotes(notes)
	}
	return hasEnded
}

// reserveRevision uses up the revision at which a transaction without a record begins.
func (m *model) reserveRevision() {
	m.revision++
	m.reserved = 1
}

// addNotes shows the noted yes votes, unless every vote would then be a yes.
func (t *modelTxn) addNotes(notes []twophase.Note) {
	noted := slices.Clone(t.participants)
	for _, n := range notes {
		if p := &noted[n.Participant]; n.HasAgreed && p.vote == hawser.VoteNone {
			p.vote = hawser.VoteYes
			p.quiet = true
		}
	}
	for _, p := range noted {
		if p.vote != hawser.VoteYes {
			copy(t.participants, noted)
			return
		}
	}
}

// settleNew models a command for a transaction without a record.
func (m *model) settleNew(c *twophase.SettleTxn, res table.Result) (code hawser.Code, repeated bool) {
	m.t.Helper()
	t, code, repeated := m.screen(c.Begin, c.Notes, res)
	if t == nil {
		return code, repeated
	}
	if code := m.checkVotes(t, c.Votes, hawser.CodeOf(res.Err)); code != hawser.CodeOK {
		return code, false
	}
	if !t.isDecidedBy(c.Votes) {
		return hawser.CodeInvalid, false
	}
	m.reserveRevision()
	m.countVotes(t, c)
	m.checkTxn(res.Txn, t)
	m.outcomes[t.state.String()+" without a record"]++
	return hawser.CodeOK, false
}

// settle models a command for a transaction with a record.
func (m *model) settle(t *modelTxn, c *twophase.SettleTxn, got hawser.Code) hawser.Code {
	if !t.state.Decided() && m.time >= t.begin.Deadline {
		m.expire(t)
		t.addNotes(c.Notes)
	}
	if len(c.Votes) == 0 {
		return hawser.CodeOK
	}
	if t.state != hawser.TxnPending {
		return hawser.CodeRefused
	}
	if code := m.checkVotes(t, c.Votes, got); code != hawser.CodeOK {
		return code
	}
	hasStoredYes := slices.ContainsFunc(t.participants, func(p modelParticipant) bool { return p.vote == hawser.VoteYes })
	switch {
	case t.isDecidedBy(c.Votes) && hasStoredYes:
		m.outcomes["decided by both forms of votes"]++
	case t.isDecidedBy(c.Votes):
	case len(c.Votes) > 1:
		return hawser.CodeInvalid
	case m.queue(t.participants[c.Votes[0].Participant].agent)[0] != t:
		return hawser.CodeTxnLocked
	default:
		m.outcomes["stored by the leader"]++
	}
	m.countVotes(t, c)
	return hawser.CodeOK
}

// missingVotes counts the participants that have not voted.
func (t *modelTxn) missingVotes() (n int) {
	for _, p := range t.participants {
		if p.vote == hawser.VoteNone {
			n++
		}
	}
	return n
}

func (t *modelTxn) isDecidedBy(votes []twophase.MemoryVote) bool {
	return len(votes) > 0 && (!votes[0].Yes || (len(votes) == t.missingVotes() && !t.begin.Manual))
}

// checkVotes returns the code of the first check that the votes fail.
func (m *model) checkVotes(t *modelTxn, votes []twophase.MemoryVote, got hawser.Code) hawser.Code {
	for i := range votes {
		v := &votes[i]
		if (i > 0 && v.Participant <= votes[i-1].Participant) || (!v.Yes && len(votes) > 1) {
			return hawser.CodeInvalid
		}
		if code := m.checkVote(t.participants[v.Participant].agent, v); code != hawser.CodeOK {
			m.outcomes["vote in memory: "+code.String()]++
			return code
		}
	}
	for _, v := range votes {
		if v.State == nil {
			continue
		}
		if code := m.mayStage(m.agent(t.participants[v.Participant].agent), v.State, got); code != hawser.CodeOK {
			return code
		}
	}
	return hawser.CodeOK
}

func (m *model) checkVote(id hawser.AgentID, v *twophase.MemoryVote) hawser.Code {
	a := m.agent(id)
	hasHash := v.BaseHash == hawser.Hash{} || (a.live != 0 && a.numbers[a.live-1].sha == v.BaseHash)
	owes := slices.ContainsFunc(m.sortedTxns(), func(t *modelTxn) bool {
		p := t.participant(id)
		return p != nil && t.state.Decided() && !p.acknowledged
	})
	switch fenced := m.fence(id, v.Fence, false); {
	case v.Fence == 0 && m.isBusy(id):
		return hawser.CodeBusy
	case v.Fence != 0 && fenced != hawser.CodeOK:
		return fenced
	case m.locked(id) || owes:
		return hawser.CodeTxnLocked
	case v.Base != a.live || !hasHash:
		return hawser.CodeConflict
	case v.Fence == 0: // the generator serves no prefix
		return hawser.CodeRefused
	}
	return hawser.CodeOK
}

// isBusy reports whether a lease holds an agent or waits for it.
func (m *model) isBusy(id hawser.AgentID) bool {
	r := m.resource(claimOf(id))
	return len(r.holders)+len(r.queue) > 0
}

// countVotes applies valid votes.
func (m *model) countVotes(t *modelTxn, c *twophase.SettleTxn) {
	for _, v := range c.Votes {
		p := &t.participants[v.Participant]
		_, p.epoch = hawser.SplitToken(v.Fence)
		p.vote = hawser.VoteNo
		if v.Yes {
			p.vote = hawser.VoteYes
			p.quiet = true
		}
		if s := v.State; s != nil {
			p.save = &history.Save{Agent: p.agent, Request: s.Request, Expect: new(v.Base), SHA256: s.SHA256}
		}
	}
	switch {
	case !c.Votes[0].Yes:
		m.abort(t)
		t.addNotes(c.Notes)
	case t.missingVotes() > 0:
		m.revision++
	case t.begin.Manual:
		t.state = hawser.TxnPrepared
		m.revision++
	default:
		m.commit(t, m.revision)
	}
}

func (t *modelTxn) attempt() uint64 { return cmp.Or(t.begin.Arrival.Attempt, t.begun) }
