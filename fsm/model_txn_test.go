// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// modelTxn is the expected state of a transaction.
type modelTxn struct {
	begin        *twophase.BeginTxn
	state        hawser.TxnState
	participants []modelParticipant
	// begun and decided are the revisions at which the transaction began and was decided.
	begun, decided uint64
	kept           bool
	// begunAt is the time at which the transaction began.
	begunAt int64
	// foundDeleted is set if a participant was deleted and had no owner at that time. needsSweep is set
	// until a sweep has checked such a transaction.
	foundDeleted, needsSweep bool
	// mustAbort is set if a participant was deleted before its vote.
	mustAbort bool
}

type modelParticipant struct {
	agent               hawser.AgentID
	vote                hawser.Vote
	epoch               uint64
	save                *history.Save
	quiet, acknowledged bool
	version             uint64
}

func (t *modelTxn) participant(id hawser.AgentID) *modelParticipant {
	i := slices.IndexFunc(t.participants, func(p modelParticipant) bool { return p.agent == id })
	if i < 0 {
		return nil
	}
	return &t.participants[i]
}

func (t *modelTxn) done() bool {
	return t.state.Decided() && !slices.ContainsFunc(t.participants, func(p modelParticipant) bool { return !p.acknowledged })
}

// queue returns the undecided transactions of an agent, oldest first.
func (m *model) queue(id hawser.AgentID) (queue []*modelTxn) {
	for _, t := range m.txns {
		if !t.state.Decided() && t.participant(id) != nil {
			queue = append(queue, t)
		}
	}
	slices.SortFunc(queue, func(a, b *modelTxn) int { return cmp.Compare(a.begun, b.begun) })
	return queue
}

// locked reports whether an agent has voted yes in the first transaction of its queue.
func (m *model) locked(id hawser.AgentID) bool {
	queue := m.queue(id)
	return len(queue) > 0 && queue[0].participant(id).vote == hawser.VoteYes
}

// transact applies a transaction command to the model, and returns the expected code and whether
// the command is a retry. All changes of the command share one revision.
func (m *model) transact(c fsm.Command, res table.Result) (code hawser.Code, repeated bool) {
	m.t.Helper()
	before := m.revision
	m.reserved = 0
	defer func() {
		m.revision = min(m.revision, before+m.reserved+1)
		if repeated && uint64(res.Revision) != m.revision {
			m.t.Fatalf("%T: a repeat at revision %d, expected %d", c, res.Revision, m.revision)
		}
	}()
	var id hawser.TxnID
	generation := uint64(0)
	switch c := c.(type) {
	case *twophase.BeginTxn:
		return m.begin(c, res)
	case *twophase.SettleTxn:
		if c.Begin != nil {
			return m.settleNew(c, res)
		}
		t := m.txns[c.ID]
		if t == nil || t.attempt() != c.Attempt {
			return hawser.CodeNotFound, false
		}
		code = m.settle(t, c, hawser.CodeOf(res.Err))
		m.checkTxn(res.Txn, t)
		return code, false
	case *twophase.SweepTxns:
		m.sweep(c, res)
		return hawser.CodeOK, false
	case *twophase.VoteTxn:
		id, generation = c.ID, c.Generation
	case *twophase.DecideTxn:
		id, generation = c.ID, c.Generation
	case *twophase.AcknowledgeTxn:
		id, generation = c.ID, c.Generation
	case *twophase.ResolveTxn:
		id, generation = c.ID, c.Generation
	case *twophase.ForgetTxn:
		id, generation = c.ID, c.Generation
	}
	if generation != 0 && generation != m.generation {
		return hawser.CodeWrongGeneration, false
	}
	t := m.txns[id]
	if _, isDecision := c.(*twophase.DecideTxn); t == nil && isDecision && m.level >= table.Level7 {
		t = m.logged[id]
	}
	if t == nil {
		return hawser.CodeNotFound, false
	}
	m.expire(t)
	switch c := c.(type) {
	case *twophase.VoteTxn:
		code, repeated = m.vote(t, c, hawser.CodeOf(res.Err))
	case *twophase.DecideTxn:
		code = m.decide(t, c)
	case *twophase.AcknowledgeTxn:
		code = m.acknowledge(t, c.Agent, res, func() hawser.Code {
			if c.IfUnowned && m.isBusy(c.Agent) {
				return hawser.CodeBusy
			}
			code := m.fence(c.Agent, c.Fence, c.IfUnowned)
			if code == hawser.CodeOK && t.participant(c.Agent) != nil && t.state.Decided() && c.Committed != (t.state == hawser.TxnCommitted) {
				code = hawser.CodeRefused
			}
			return code
		})
	case *twophase.ResolveTxn:
		code = m.acknowledge(t, c.Agent, res, func() hawser.Code {
			switch {
			case m.resource(claimOf(c.Agent)).live() != nil:
				return hawser.CodeRefused
			case c.Reason == "":
				return hawser.CodeInvalid
			case t.state == hawser.TxnCommitted && t.participant(c.Agent) != nil:
				t.kept = true
			}
			return hawser.CodeOK
		})
	case *twophase.ForgetTxn:
		if !t.done() || m.time < t.begin.Deadline {
			code = hawser.CodeRefused
			break
		}
		m.checkTxn(res.Txn, t)
		m.revision++
		m.removeTxn(t)
		return hawser.CodeOK, false
	}
	m.checkTxn(res.Txn, t)
	return code, repeated
}

func newModelTxn(c *twophase.BeginTxn) *modelTxn {
	t := &modelTxn{begin: c, state: hawser.TxnPending}
	for _, task := range c.Participants {
		t.participants = append(t.participants, modelParticipant{agent: task.Agent})
	}
	return t
}

// screen returns the new transaction of a request, or else the request's answer.
func (m *model) screen(c *twophase.BeginTxn, notes []twophase.Note, res table.Result) (_ *modelTxn, code hawser.Code, repeated bool) {
	m.t.Helper()
	live := m.txns[c.ID]
	switch {
	case c.Generation != 0 && c.Generation != m.generation:
		return nil, hawser.CodeWrongGeneration, false
	case m.isUndone(c, res):
		return nil, hawser.CodeTxnUndone, false
	case live != nil && isSameRequest(live.begin, c):
		m.expire(live)
		return nil, hawser.CodeOK, true
	}
	if code, isAnswered := m.answerLogged(c, hawser.CodeOf(res.Err)); isAnswered {
		return nil, code, code == hawser.CodeOK
	}
	t := newModelTxn(c)
	t.begunAt = m.time
	if len(c.Arrival.Seen) > 0 {
		t.begunAt = min(m.time, int64(c.Arrival.Attempt)*1e3)
	}
	switch {
	case live != nil:
		return nil, hawser.CodeRequestMismatch, false
	case t.begunAt >= c.Deadline:
		return nil, hawser.CodeRequestExpired, false
	}
	for i, p := range t.participants {
		if t.participant(p.agent) != &t.participants[i] {
			return nil, hawser.CodeInvalid, false
		}
	}
	if m.abortSinceArrival(t, notes) {
		m.checkTxn(res.Txn, t)
		return nil, hawser.CodeOK, false
	}
	if slices.ContainsFunc(t.participants, func(p modelParticipant) bool { return m.agent(p.agent).live == 0 && !m.isBusy(p.agent) }) {
		return nil, hawser.CodeNotFound, false
	}
	return t, hawser.CodeOK, false
}

func (m *model) begin(c *twophase.BeginTxn, res table.Result) (code hawser.Code, repeated bool) {
	m.t.Helper()
	t, code, repeated := m.screen(c, nil, res)
	if t == nil {
		return code, repeated
	}
	m.revision++
	t.begun = m.revision
	for _, p := range t.participants {
		if m.isGone(p.agent) {
			t.foundDeleted = true
			m.markDeleted(p.agent)
		}
	}
	t.needsSweep = t.foundDeleted
	m.txns[c.ID] = t
	return hawser.CodeOK, false
}

// removeTxn removes a finished transaction. Below level 7, only commits that needed an acknowledgement
// leave a trace.
func (m *model) removeTxn(t *modelTxn) {
	delete(m.txns, t.begin.ID)
	t.kept = false
	isRemembered := m.level >= table.Level2 && t.state == hawser.TxnCommitted && slices.ContainsFunc(t.participants, func(p modelParticipant) bool { return !p.quiet })
	if m.level >= table.Level7 || isRemembered {
		m.logged[t.begin.ID] = t
	}
}

// isUndone reports whether a repeat of a commit was refused because of a rollback. TestTxnLog_Model
// checks that answer against the states.
func (m *model) isUndone(c *twophase.BeginTxn, res table.Result) bool {
	t := m.txns[c.ID]
	return m.level >= table.Level7 && t != nil && t.state == hawser.TxnCommitted && hawser.CodeOf(res.Err) == hawser.CodeTxnUndone
}

func (m *model) expire(t *modelTxn) {
	if t.state.Decided() || m.time < t.begin.Deadline {
		return
	}
	m.abort(t)
	m.outcomes["deadline"]++
	for _, p := range t.participants {
		if p.vote == hawser.VoteNone {
			m.agent(p.agent).hasTimedOut = true
		}
	}
}

// voteNoFor applies the machine's no vote for a participant, at the revision of the current command.
func (m *model) voteNoFor(t *modelTxn, id hawser.AgentID) {
	revision := m.revision
	if m.expire(t); !t.state.Decided() {
		t.participant(id).vote = hawser.VoteNo
		m.abort(t)
	}
	m.revision, t.decided = revision, revision
}

// isGone reports whether the machine votes no for an agent because it is deleted and has no owner.
func (m *model) isGone(id hawser.AgentID) bool {
	a := m.agent(id)
	return m.level >= table.Level10 && a.live == 0 && a.head() > 0 && m.resource(claimOf(id)).live() == nil
}

// markDeleted marks the transactions that wait for the vote of an agent that has just been deleted.
func (m *model) markDeleted(id hawser.AgentID) {
	for _, t := range m.queue(id) {
		if m.level >= table.Level10 && t.participant(id).vote == hawser.VoteNone {
			t.mustAbort = true
		}
	}
}

// abortStalled applies the aborts in res that the command itself does not explain, and checks that an overload
// or a delete permits each. It fails if a delete has left a transaction waiting.
func (m *model) abortStalled(res table.Result) {
	m.t.Helper()
	for _, e := range res.Events {
		t := m.txns[hawser.TxnID{Namespace: e.Name.Namespace, ID: e.Txn}]
		if e.Kind != hawser.EventTxnAborted || t == nil || t.state.Decided() {
			continue
		}
		if m.time < t.begin.Deadline && !strings.HasPrefix(e.Reason, `"`+e.Name.Name+`"`) {
			continue // the event of the participant with the no vote follows
		}
		isLate := t.begin.Deadline-m.time < (t.begin.Deadline-t.begunAt)/10
		queue := m.queue(e.Name)
		isOverloaded := m.agent(e.Name).hasTimedOut && len(queue) > 1 && queue[0] == t && !m.locked(e.Name)
		isDeleted := t.mustAbort || t.foundDeleted
		isPermitted := m.time >= t.begin.Deadline || (isLate && isOverloaded) || isDeleted
		if m.level < table.Level10 || !isPermitted {
			m.t.Fatalf("%s was aborted without a cause: %s", t.begin.ID, e.Reason)
		}
		m.revision = uint64(e.Revision)
		m.voteNoFor(t, e.Name)
		m.outcomes["stalled"]++
	}
	for _, t := range m.txns {
		if t.mustAbort && !t.state.Decided() {
			m.t.Fatalf("%s still waits for a deleted participant", t.begin.ID)
		}
	}
}

func (m *model) logDecision(t *modelTxn) {
	if m.level >= table.Level7 {
		m.decisions[decisionKey{t.begin.ID, t.state}] = t
	}
}

func (m *model) abort(t *modelTxn) {
	t.state = hawser.TxnAborted
	m.logDecision(t)
	for i := range t.participants {
		p := &t.participants[i]
		p.acknowledged = p.vote != hawser.VoteYes || p.quiet
	}
	m.revision++
	t.decided = m.revision
	m.outcomes["aborted"]++
}

func (m *model) commit(t *modelTxn, before uint64) {
	t.state, t.decided = hawser.TxnCommitted, before+1
	m.logDecision(t)
	for i := range t.participants {
		p := &t.participants[i]
		p.acknowledged = p.quiet
		if s := p.save; s != nil {
			a := m.agent(p.agent)
			p.version = m.add(a, modelNumber{kind: hawser.RequestTxn, nonce: s.Request.Nonce, expect: s.Expect, sha: s.SHA256, state: m.states[s.SHA256], txn: t.begin.ID.ID, tags: a.tagsAfter(s)})
			a.live = p.version
			m.committed[s.SHA256] = true
		}
	}
	m.revision++
	m.outcomes["committed"]++
}

func (m *model) vote(t *modelTxn, c *twophase.VoteTxn, got hawser.Code) (code hawser.Code, repeated bool) {
	before := m.revision
	p, vote := t.participant(c.Agent), hawser.VoteNo
	if c.Yes {
		vote = hawser.VoteYes
	}
	sha := func(s *history.Save) (h hawser.Hash) {
		if s != nil {
			h = s.SHA256
		}
		return h
	}
	if p != nil && p.vote == vote && p.epoch == c.Fence&(1<<32-1) && sha(p.save) == sha(c.State) {
		return hawser.CodeOK, true
	}
	if p == nil {
		return hawser.CodeInvalid, false
	}
	if code := m.fence(c.Agent, c.Fence, false); code != hawser.CodeOK {
		return code, false
	}
	switch pending := t.state == hawser.TxnPending; {
	case pending && c.Yes && m.queue(c.Agent)[0] != t:
		return hawser.CodeTxnLocked, false
	case pending && c.State != nil && *c.State.Expect != m.agent(c.Agent).live:
		return hawser.CodeConflict, false
	case !pending || p.vote != hawser.VoteNone:
		return hawser.CodeRefused, false
	case c.State != nil:
		if code := m.mayStage(m.agent(c.Agent), c.State, got); code != hawser.CodeOK {
			return code, false
		}
	}
	p.vote, p.epoch, p.save, p.quiet = vote, c.Fence&(1<<32-1), c.State, c.Quiet
	m.revision = before + 1
	switch all := !slices.ContainsFunc(t.participants, func(p modelParticipant) bool { return p.vote != hawser.VoteYes }); {
	case !c.Yes:
		m.abort(t)
		t.decided = before + 1
	case all && t.begin.Manual:
		t.state = hawser.TxnPrepared
		m.outcomes["prepared"]++
	case all:
		m.commit(t, before)
	}
	return hawser.CodeOK, false
}

func (m *model) decide(t *modelTxn, c *twophase.DecideTxn) hawser.Code {
	switch {
	case !c.Commit && c.Reason == "":
		return hawser.CodeInvalid
	case c.Commit && t.state == hawser.TxnPrepared:
		m.commit(t, m.revision)
	case c.Commit && t.state != hawser.TxnCommitted, !c.Commit && t.state == hawser.TxnCommitted:
		return hawser.CodeRefused
	case !c.Commit && t.state != hawser.TxnAborted:
		m.abort(t)
	}
	return hawser.CodeOK
}

func (m *model) acknowledge(t *modelTxn, id hawser.AgentID, res table.Result, allowed func() hawser.Code) hawser.Code {
	m.t.Helper()
	p := t.participant(id)
	if p != nil && p.acknowledged {
		m.released(res, false)
		return hawser.CodeOK
	}
	kept := t.kept
	code := allowed()
	switch {
	case code != hawser.CodeOK:
		return code
	case p == nil:
		return hawser.CodeInvalid
	case !t.state.Decided():
		t.kept = kept
		return hawser.CodeRefused
	}
	m.released(res, true)
	p.acknowledged = true
	m.revision++
	return hawser.CodeOK
}

func (m *model) sweep(c *twophase.SweepTxns, res table.Result) {
	m.t.Helper()
	before, pruned := m.revision, uint64(0)
	for _, id := range c.IDs {
		t := m.txns[id]
		switch {
		case t != nil && t.needsSweep && !t.state.Decided() && m.time < t.begin.Deadline:
			t.needsSweep = false
		case t == nil || m.time < t.begin.Deadline:
			continue
		case !t.state.Decided():
			m.expire(t)
			t.decided = before + 1
		case t.done() && !t.kept:
			m.removeTxn(t)
			m.outcomes["removed"]++
		default:
			continue
		}
		pruned++
	}
	if res.Pruned != pruned || res.More {
		m.t.Fatalf("swept %d, more %t, expected %d", res.Pruned, res.More, pruned)
	}
}

// checkTxn compares a reported transaction with the model.
func (m *model) checkTxn(got *hawser.TxnInfo, want *modelTxn) {
	m.t.Helper()
	if got == nil {
		m.t.Fatalf("nothing is told of %s", want.begin.ID)
	}
	if got.ID != want.begin.ID || got.State != want.state || got.Done != want.done() || got.Manual != want.begin.Manual || got.Kept != want.kept ||
		uint64(got.Revision) != want.decided || len(got.Participants) != len(want.participants) || got.DeadlineAt.UnixNano() != want.begin.Deadline {
		m.t.Fatalf("told %+v, expected %+v", got, want)
	}
	for i, p := range got.Participants {
		w := want.participants[i]
		if p.Agent != w.agent || p.Vote != w.vote || p.Epoch != w.epoch || p.Version != w.version || p.Acknowledged != w.acknowledged {
			m.t.Fatalf("%s: told %+v, expected %+v", got.ID, p, w)
		}
	}
}

// checkTxns compares every transaction, and every agent's pending transaction work, with the model.
func (m *model) checkTxns(v *fsm.View) {
	m.t.Helper()
	infos, err := v.Txns().List("default", "", hawser.MaxPage)
	if err != nil || len(infos) != len(m.txns) {
		m.t.Fatalf("%d transactions, %v, expected %d", len(infos), err, len(m.txns))
	}
	for _, info := range infos {
		t := m.txns[info.ID]
		if t == nil {
			m.t.Fatalf("%s should not be there", info.ID)
		}
		m.checkTxn(&info, t)
		for _, p := range info.Participants {
			var waits hawser.TxnID
			if queue := m.queue(p.Agent); t.state == hawser.TxnPending && p.Vote == hawser.VoteNone && queue[0] != t {
				waits = queue[0].begin.ID
			}
			if p.Waiting != waits {
				m.t.Fatalf("%s of %s waits for %s, expected %s", p.Agent, info.ID, p.Waiting, waits)
			}
		}
	}
	for id := range m.agents {
		m.checkWork(v, id)
	}
}

func (m *model) checkWork(v *fsm.View, id hawser.AgentID) {
	m.t.Helper()
	work, err := v.Txns().Work(id)
	if err != nil {
		m.t.Fatal(err)
	}
	var open []string
	for _, t := range m.sortedTxns() {
		if p := t.participant(id); p != nil && t.state.Decided() && !p.acknowledged {
			open = append(open, fmt.Sprintf("%020d %s", t.decided, t.begin.ID))
		}
	}
	slices.Sort(open)
	var got []string
	for _, info := range work.Open {
		got = append(got, fmt.Sprintf("%020d %s", info.Revision, info.ID))
	}
	if !slices.Equal(got, open) {
		m.t.Fatalf("%s: open decisions %v, expected %v", id, got, open)
	}
	queue := m.queue(id)
	if (work.Turn == nil) != (len(queue) == 0) {
		m.t.Fatalf("%s: turn %+v, expected %v", id, work.Turn, queue)
	}
	if len(queue) > 0 {
		m.checkTxn(work.Turn, queue[0])
		for _, task := range queue[0].begin.Participants {
			if task.Agent == id && !bytes.Equal(task.Payload, work.Payload) {
				m.t.Fatalf("%s: payload %q, expected %q", id, work.Payload, task.Payload)
			}
		}
	}
}

func (m *model) sortedTxns() []*modelTxn {
	return slices.SortedFunc(maps.Values(m.txns), func(a, b *modelTxn) int { return cmp.Compare(a.begun, b.begun) })
}
