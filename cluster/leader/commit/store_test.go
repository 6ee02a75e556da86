// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"slices"
	"strconv"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/twophase"
	rules "github.com/hawserdb/hawser/txn"
)

const generation = 77

// prefix is served for votes, and contains all agents.
var prefix = hawser.AgentID{Namespace: "default", Name: "bank"}

var agentNames = [...]string{"bank/a", "bank/b", "bank/c", "bank/d", "bank/e"}

func agentID(i int) hawser.AgentID {
	return hawser.AgentID{Namespace: prefix.Namespace, Name: agentNames[i]}
}

func agentIndex(name string) int { return int(name[len(name)-1] - 'a') }

func txnID(i int) hawser.TxnID { return hawser.TxnID{Namespace: prefix.Namespace, ID: strconv.Itoa(i)} }

func txnIndex(id string) int {
	i, _ := strconv.Atoi(id)
	return i
}

// reader has the reads of an [environment].
type reader interface {
	voterStatus(hawser.AgentID) twophase.VoterStatus
	isNew(b *twophase.BeginTxn, now int64) bool
	record(hawser.TxnID) *twophase.Recorded
	unfinished() []*twophase.Recorded
	payload(id hawser.TxnID, participant int) []byte
	committedVersion(id hawser.TxnID, attempt uint64, agent hawser.AgentID) (uint64, bool)
	committedHead(hawser.AgentID) uint64
}

// modelStore is a small model of the state machine that is cheap to copy. TestScheduler_RandomWalk compares it
// with the real one. It never modifies an element of a nested slice, so copies share those slices.
type modelStore struct {
	agents  []modelAgent
	txns    []modelTxn
	records uint64
	// now and result belong to the current command.
	now    int64
	result fsm.Result
}

type modelAgent struct {
	// versions holds version n at index n-1.
	versions              []modelVersion
	epoch                 uint64
	isClaimed, isFinished bool
	// staged is the state of a stored yes, or zero.
	staged ledger
}

type modelVersion struct {
	state    ledger
	isCommit bool
}

// modelTxn is the transaction with one ID. Its attempt is 0 until it has a record or a decision.
type modelTxn struct {
	rules.Txn
	attempt, begunRev uint64
	hasRecord         bool
	versions          [len(agentNames)]uint64
}

func (a *modelAgent) head() uint64 { return uint64(len(a.versions)) }

func (a *modelAgent) state() ledger { return a.versions[len(a.versions)-1].state }

func (a *modelAgent) fence() uint64 {
	if !a.isClaimed {
		return 0
	}
	return hawser.NewToken(generation, a.epoch)
}

func (m *modelStore) agent(id hawser.AgentID) *modelAgent { return &m.agents[agentIndex(id.Name)] }

func (m *modelStore) txn(id hawser.TxnID) *modelTxn { return &m.txns[txnIndex(id.ID)] }

func (m *modelStore) voterStatus(id hawser.AgentID) twophase.VoterStatus {
	a := m.agent(id)
	s := twophase.VoterStatus{Head: a.head(), Seen: a.head(), Fence: a.fence(), IsLocked: a.staged != ledger{}}
	if !a.isClaimed {
		s.Prefix = prefix.Name
		s.IsFinished = a.isFinished
	}
	for i := range m.txns {
		t := &m.txns[i]
		at := t.Participant(id)
		switch {
		case at < 0:
		case t.State.Decided():
			s.Owes = s.Owes || !t.Participants[at].Acknowledged
		case s.Turn == 0 || t.begunRev < s.Turn:
			s.Turn = t.begunRev
		}
	}
	return s
}

func (m *modelStore) isNew(b *twophase.BeginTxn, now int64) bool {
	return m.txn(b.ID).attempt == 0 && now < b.Deadline
}

func (m *modelStore) record(id hawser.TxnID) *twophase.Recorded {
	t := m.txn(id)
	if !t.hasRecord {
		return nil
	}
	return &twophase.Recorded{TxnInfo: *t.info(), BegunRev: t.begunRev}
}

func (m *modelStore) unfinished() (found []*twophase.Recorded) {
	for i := range m.txns {
		if t := &m.txns[i]; t.hasRecord && !t.Done() {
			found = append(found, m.record(t.ID))
		}
	}
	return found
}

func (*modelStore) payload(id hawser.TxnID, _ int) []byte { return []byte(id.ID) }

func (m *modelStore) committedVersion(id hawser.TxnID, attempt uint64, agent hawser.AgentID) (uint64, bool) {
	t := m.txn(id)
	if t.attempt != attempt || t.State != hawser.TxnCommitted {
		return 0, false
	}
	return t.versions[agentIndex(agent.Name)], true
}

func (m *modelStore) committedHead(id hawser.AgentID) uint64 {
	if a := m.agent(id); a.versions[a.head()-1].isCommit {
		return a.head()
	}
	return 0
}

func (t *modelTxn) info() *hawser.TxnInfo {
	info := &hawser.TxnInfo{ID: t.ID, State: t.State, Done: t.Done(), Manual: t.Manual, DeadlineAt: time.Unix(0, t.Deadline), Attempt: t.attempt}
	info.Participants = make([]hawser.TxnParticipant, len(t.Participants))
	for i, p := range t.Participants {
		info.Participants[i] = hawser.TxnParticipant{Agent: p.Agent, Vote: p.Vote, Acknowledged: p.Acknowledged, Version: t.versions[agentIndex(p.Agent.Name)]}
	}
	return info
}

// apply applies a command. It checks only the commands of the scheduler, because a world issues valid ones.
func (m *modelStore) apply(now int64, command fsm.Command) fsm.Result {
	m.now = now
	m.result = fsm.Result{}
	switch c := command.(type) {
	case *history.Save:
		m.addVersion(c.Agent, modelVersion{state: ledger(c.SHA256)})
		m.agent(c.Agent).isFinished = len(c.Labels) > 0
	case *claim.Acquire:
		m.setClaimed(c.Resource.Name, true, hawser.EventClaimGranted)
	case *claim.EndLease:
		m.setClaimed(agentID(int(c.Lease[0])), false, hawser.EventClaimEnded)
	case *twophase.BeginTxn:
		m.begin(c)
	case *twophase.SettleTxn:
		m.settle(c)
	case *twophase.VoteTxn:
		m.vote(m.txn(c.ID), rules.Ballot{Agent: c.Agent, Yes: c.Yes}, c.State)
	case *twophase.DecideTxn:
		m.step(m.txn(c.ID), rules.Decide{Commit: true})
	case *twophase.AcknowledgeTxn:
		if c.Fence == m.agent(c.Agent).fence() && m.txn(c.ID).hasRecord {
			m.step(m.txn(c.ID), rules.Acknowledge{Agent: c.Agent, Committed: c.Committed})
		}
	case *twophase.SweepTxns:
		t := m.txn(c.IDs[0])
		t.hasRecord = !t.Done()
		m.step(t, rules.Expire{})
		m.result.Txn = nil
	}
	return m.result
}

// expireAll aborts the overdue transactions among those that the events abort. After a timeout, the real machine
// also aborts the next transactions of an overloaded agent.
func (m *modelStore) expireAll(events []hawser.Event) {
	for _, e := range events {
		if e.Kind == hawser.EventTxnAborted {
			m.step(&m.txns[txnIndex(e.Txn)], rules.Expire{})
		}
	}
}

func (m *modelStore) emit(kind hawser.EventKind, agent hawser.AgentID, txn string) {
	m.result.Events = append(m.result.Events, hawser.Event{Kind: kind, Name: agent, Txn: txn})
}

func (m *modelStore) addVersion(id hawser.AgentID, v modelVersion) {
	a := m.agent(id)
	a.versions = append(slices.Clip(a.versions), v)
	m.emit(hawser.EventVersionSaved, id, "")
}

func (m *modelStore) setClaimed(id hawser.AgentID, isClaimed bool, kind hawser.EventKind) {
	a := m.agent(id)
	a.isClaimed = isClaimed
	a.epoch++
	m.emit(kind, id, "")
}

// screen returns the new transaction of a request, or nil if it has answered the request.
func (m *modelStore) screen(b *twophase.BeginTxn) *modelTxn {
	if t := m.txn(b.ID); t.attempt != 0 {
		m.step(t, rules.Expire{})
		m.result.Repeated = true
		return nil
	}
	if m.now >= b.Deadline && len(b.Arrival.Seen) == 0 {
		m.result.Err = hawser.ErrRequestExpired
		return nil
	}
	t := &modelTxn{attempt: b.Arrival.Attempt}
	t.Txn = rules.Txn{ID: b.ID, Manual: b.Manual, Begun: start.UnixNano(), Deadline: b.Deadline, State: hawser.TxnPending}
	for _, task := range b.Participants {
		t.Participants = append(t.Participants, rules.Participant{Agent: task.Agent})
	}
	if m.now >= b.Deadline {
		m.step(t, rules.Expire{})
		*m.txn(b.ID) = *t
		return nil
	}
	return t
}

func (m *modelStore) begin(b *twophase.BeginTxn) {
	t := m.screen(b)
	if t == nil {
		return
	}
	m.records++
	t.begunRev = m.records
	t.hasRecord = true
	*m.txn(b.ID) = *t
	m.emit(hawser.EventTxnBegun, t.Participants[0].Agent, b.ID.ID)
	m.result.Txn = t.info()
}

func (m *modelStore) settle(c *twophase.SettleTxn) {
	var t *modelTxn
	switch {
	case c.Begin != nil:
		if t = m.screen(c.Begin); t == nil {
			return
		}
	case m.txn(c.ID).hasRecord:
		t = m.txn(c.ID)
		if m.step(t, rules.Expire{}); len(c.Votes) == 0 {
			return
		}
	default:
		m.result.Err = hawser.ErrNotFound
		return
	}
	if m.result.Err = m.checkVotes(t, c.Votes); m.result.Err != nil {
		return
	}
	for _, v := range c.Votes {
		m.vote(t, rules.Ballot{Agent: t.Participants[v.Participant].Agent, Yes: v.Yes, Quiet: v.Yes}, v.State)
	}
	*m.txn(t.ID) = *t
}

func (m *modelStore) checkVotes(t *modelTxn, votes []twophase.MemoryVote) error {
	if t.State != hawser.TxnPending {
		return hawser.ErrRefused
	}
	missing := -len(votes)
	for _, p := range t.Participants {
		if p.Vote == hawser.VoteNone {
			missing++
		}
	}
	for i := range votes {
		v := &votes[i]
		id := t.Participants[v.Participant].Agent
		isStored := v.Yes && (t.Manual || missing > 0)
		if code := m.checkVote(t, id, v, isStored); code != hawser.CodeOK {
			return &twophase.VoteError{Agent: id, Err: &hawser.Error{Code: code}}
		}
	}
	return nil
}

func (m *modelStore) checkVote(t *modelTxn, id hawser.AgentID, v *twophase.MemoryVote, isStored bool) hawser.Code {
	status := m.voterStatus(id)
	hasBase := v.BaseHash == hawser.Hash{} || ledger(v.BaseHash) == m.agent(id).state()
	switch {
	case v.Fence == 0 && status.Fence != 0:
		return hawser.CodeBusy
	case v.Fence != status.Fence:
		return hawser.CodeFenced
	case status.IsLocked || status.Owes:
		return hawser.CodeTxnLocked
	case v.Base != status.Head || !hasBase:
		return hawser.CodeConflict
	case v.Yes && status.IsFinished:
		return hawser.CodeRefused
	case isStored && status.Turn != t.begunRev:
		return hawser.CodeTxnLocked
	}
	return hawser.CodeOK
}

func (m *modelStore) vote(t *modelTxn, b rules.Ballot, state *history.Save) {
	if b.Yes {
		m.agent(b.Agent).staged = ledger(state.SHA256)
	}
	m.step(t, b)
}

// step passes an input to a transaction, and performs the resulting actions.
func (m *modelStore) step(t *modelTxn, in rules.Input) {
	var actions []rules.Action
	t.Txn, actions, m.result.Err = rules.Step(t.Txn, in, m.now)
	for _, action := range actions {
		switch {
		case action.Kind == rules.Publish:
			a := m.agent(action.Agent)
			m.addVersion(action.Agent, modelVersion{state: a.staged, isCommit: true})
			t.versions[agentIndex(action.Agent.Name)] = a.head()
			a.staged = ledger{}
		case action.Kind == rules.Discard:
			m.agent(action.Agent).staged = ledger{}
		case action.Kind == rules.Announce && t.State == hawser.TxnCommitted:
			m.emit(hawser.EventTxnCommitted, t.Participants[0].Agent, t.ID.ID)
		case action.Kind == rules.Announce && t.State == hawser.TxnAborted:
			m.emit(hawser.EventTxnAborted, t.Participants[0].Agent, t.ID.ID)
		}
	}
	m.result.Txn = t.info()
}
