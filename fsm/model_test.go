// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// model is a simple model of the machine. It stores the complete state of every version of every
// agent.
type model struct {
	t          *testing.T
	agents     map[hawser.AgentID]*modelAgent
	generation uint64
	revision   uint64
	// refused counts the deltas that the machine rejected although their base was the head. The
	// model cannot predict such rejections, because it does not track delta chains.
	refused      int
	coordination modelCoordination
	txns         map[hawser.TxnID]*modelTxn
	logged       map[hawser.TxnID]*modelTxn // the removed transactions that a lookup finds
	decisions    map[decisionKey]*modelTxn
	// reserved counts the revisions that the current command uses up before the one of its changes.
	reserved uint64
	// time is the newest timestamp. states holds all states sent, and committed marks the states
	// that transactions turned into versions. outcomes counts how often each outcome occurred.
	time      int64
	states    map[hawser.Hash][]byte
	committed map[hawser.Hash]bool
	outcomes  map[string]int
	// retention is the model's copy of State.Retention. A Prune command must carry this value to be
	// accepted.
	retention uint64
	isPaused  bool // retention is paused
	cuts      map[hawser.AgentID]*modelCut
	level     uint32
}

type modelAgent struct {
	// hasTimedOut is set once a transaction has timed out without the agent's vote.
	hasTimedOut bool

	live, floor uint64
	// cutVersion is the version that the latest rollback to a cut has created.
	cutVersion uint64
	// trash holds the agent's state before each delete that can be undone, oldest first.
	trash []modelTrash
	// Retention spares the versions up to spared until the time sparedUntil.
	spared      uint64
	sparedUntil int64
	// numbers describes the request that used each version number. Number n is at index n-1.
	numbers []*modelNumber
	// epoch and fenced model the agent's claim epoch, and whether writes need a fence.
	epoch  uint64
	fenced bool
}

type modelTrash struct {
	live, floor, head uint64
	level             uint32 // the feature level at the time of the delete
}

type modelNumber struct {
	kind   hawser.RequestKind
	nonce  hawser.Nonce
	expect *uint64
	sha    hawser.Hash
	state  []byte
	txn    string
	tags   table.Tags
	// gone, bad and pinned apply only if the request created a version, which a delete does not.
	gone, bad, pinned bool
}

func (a *modelAgent) head() uint64 { return uint64(len(a.numbers)) }

func (m *model) agent(id hawser.AgentID) *modelAgent {
	if m.agents[id] == nil {
		m.agents[id] = &modelAgent{}
	}
	return m.agents[id]
}

// version returns an existing version. Number 0 means the head.
func (a *modelAgent) version(number uint64) (*modelNumber, hawser.Code) {
	if number == 0 {
		number = a.live
	}
	switch {
	case a.live == 0 || number > a.head():
		return nil, hawser.CodeNotFound
	case number <= a.floor || a.numbers[number-1].gone:
		return nil, hawser.CodeVersionGone
	}
	return a.numbers[number-1], hawser.CodeOK
}

func (a *modelAgent) restorable(number uint64) (*modelNumber, hawser.Code) {
	v, code := a.version(number)
	if v != nil && v.bad {
		return nil, hawser.CodeCorrupt
	}
	return v, code
}

// find returns the version number that request q used, or 0 if q is not among the agent's 64 newest
// requests.
func (a *modelAgent) find(q history.Request) uint64 {
	for n := a.head(); n > 0 && n+64 > a.head() && n > q.Seen; n-- {
		if a.numbers[n-1].nonce == q.Nonce {
			return n
		}
	}
	return 0
}

// answered models the checks that run before a request is executed, such as the search for an
// earlier attempt. If decided is true, the request is not executed, and code and number are its
// result.
func (m *model) answered(id hawser.AgentID, kind hawser.RequestKind, q history.Request, fenced hawser.Code, expect *uint64, sha *hawser.Hash) (code hawser.Code, number uint64, decided bool) {
	if q.Generation != 0 && q.Generation != m.generation {
		return hawser.CodeWrongGeneration, 0, true
	}
	a := m.agent(id)
	late := a.head() > q.Seen+64
	holds := expect == nil || *expect == a.live
	n := a.find(q)
	switch {
	case n != 0:
		first := a.numbers[n-1]
		same := (expect == nil) == (first.expect == nil) && (expect == nil || *expect == *first.expect)
		if first.kind != kind || !same || sha != nil && *sha != first.sha {
			return hawser.CodeRequestMismatch, 0, true
		}
		return hawser.CodeOK, n, true
	case kind == hawser.RequestDelete && a.live == 0 && (q.Attempt == 0 || !late):
		return hawser.CodeNotFound, 0, true
	case kind != hawser.RequestDelete && q.Seen > a.head() && holds:
		return hawser.CodeInvalid, 0, true
	case late && (q.Attempt != 0 || holds):
		return hawser.CodeRequestExpired, 0, true
	case fenced != hawser.CodeOK && !late:
		return fenced, 0, true
	case m.locked(id) && !late:
		return hawser.CodeTxnLocked, 0, true
	case !holds:
		return hawser.CodeConflict, 0, true
	}
	return hawser.CodeOK, 0, false
}

// answeredSave is like answered, and also checks the agents that must be missing.
func (m *model) answeredSave(s *history.Save) (code hawser.Code, number uint64, decided bool) {
	code, number, decided = m.answered(s.Agent, hawser.RequestSave, s.Request, m.fence(s.Agent, s.Fence, s.Force), s.Expect, &s.SHA256)
	for _, name := range s.IfMissing {
		if !decided && m.agent(hawser.AgentID{Namespace: s.Agent.Namespace, Name: name}).live != 0 {
			return hawser.CodeConflict, 0, true
		}
	}
	return code, number, decided
}

// step applies a command to the model and checks the machine's result.
func (m *model) step(c fsm.Command, res table.Result, states map[hawser.Hash][]byte) {
	m.t.Helper()
	got := hawser.CodeOf(res.Err)
	code, number, repeated := hawser.CodeOK, uint64(0), false
	before := m.revision
	switch c := c.(type) {
	case *fsm.LeaderStart:
		m.generation, m.coordination.term = max(m.generation, c.Generation), c.Term
	case *fsm.RaiseLevel:
		m.level = max(m.level, c.Level)
	case *history.Save:
		if code, number, repeated = m.answeredSave(c); !repeated {
			code, number = m.save(c, got, states)
			m.force(c.Agent, c.Force && number != 0)
		}
	case *history.Rollback:
		if code, number, repeated = m.answered(c.Agent, hawser.RequestRollback, c.Request, m.fence(c.Agent, c.Fence, c.Force), c.Expect, nil); !repeated {
			code, number = m.copy(c.Agent, c.Agent, c.Number, modelNumber{kind: hawser.RequestRollback, nonce: c.Request.Nonce, expect: c.Expect})
			m.force(c.Agent, c.Force && number != 0)
		}
	case *history.Fork:
		none := uint64(0)
		if code, number, repeated = m.answered(c.Agent, hawser.RequestFork, c.Request, m.fence(c.Agent, c.Fence, false), &none, nil); !repeated {
			code, number = m.copy(c.Agent, c.Source, c.Number, modelNumber{kind: hawser.RequestFork, nonce: c.Request.Nonce, expect: &none})
		}
	case *history.Delete:
		a := m.agent(c.Agent)
		code, number, repeated = m.answered(c.Agent, hawser.RequestDelete, c.Request, m.fence(c.Agent, c.Fence, c.Fence == 0), &c.Request.Seen, nil)
		isMissing := code == hawser.CodeNotFound && c.Fence == 0
		endsClaim := isMissing && c.Request.Seen == 0 && m.level >= table.Level7 && m.resource(claimOf(c.Agent)).live() != nil
		if endsClaim {
			m.force(c.Agent, true)
			m.revision++
			m.markDeleted(c.Agent)
		}
		if isMissing && c.Purge { // the agent was already deleted
			code, number, repeated, a.trash = hawser.CodeOK, a.head(), false, nil
		} else if endsClaim {
			code, number, repeated = hawser.CodeOK, a.head(), false
		} else if !repeated {
			if !c.Keep || len(a.trash) > 0 && a.trash[0].level < table.Level3 {
				a.trash = nil
			}
			if c.Keep {
				limit := 8
				if m.level >= table.Level7 {
					limit = 256
				}
				a.trash = append(a.trash[max(0, len(a.trash)+1-limit):], modelTrash{a.live, a.floor, a.head(), m.level})
			}
			number = m.add(a, modelNumber{kind: hawser.RequestDelete, nonce: c.Request.Nonce, expect: &c.Request.Seen, gone: true})
			a.live, a.floor = 0, number
			m.force(c.Agent, c.Fence == 0)
			m.markDeleted(c.Agent)
		}
	case *history.Undelete:
		code, number = m.undelete(c.Agent)
	case *history.EmptyTrash:
		for _, id := range c.Agents {
			m.agent(id).trash = nil
		}
	case *history.Pin:
		var v *modelNumber
		if v, code = m.agent(c.Agent).version(c.Number); v != nil && v.pinned != c.Pinned {
			v.pinned = c.Pinned
			m.revision++
		}
	case *history.MarkBad:
		var v *modelNumber
		if v, code = m.agent(c.Agent).version(c.Number); v != nil && v.sha != c.SHA256 {
			code = hawser.CodeRefused
		} else if v != nil && !v.bad {
			v.bad = true
			m.revision++
			m.retention = m.revision
		}
	case *history.ImportEnd: // of an empty archive
		m.revision++
		m.retention, m.isPaused, m.generation = m.revision, true, max(m.generation, uint64(m.time/1e9))
	case *history.ResumeRetention:
		if repeated = !m.isPaused; m.isPaused {
			m.revision++
			m.retention, m.isPaused = m.revision, false
		}
	case *history.Prune:
		code = m.prune(c)
	case *history.Remove:
		code = m.remove(c)
	case *claim.OpenLease, *claim.EndLease, *claim.Acquire, *claim.ClaimFree, *claim.Release, *claim.EndClaim, *claim.Succeed, *claim.SetHealth:
		code = m.coordinate(c, res)
		switch c.(type) {
		case *claim.OpenLease, *claim.Acquire, *claim.EndClaim:
			repeated = m.revision == before
		}
	case *twophase.BeginTxn, *twophase.VoteTxn, *twophase.DecideTxn, *twophase.AcknowledgeTxn, *twophase.ResolveTxn, *twophase.ForgetTxn,
		*twophase.SweepTxns, *twophase.SettleTxn:
		code, repeated = m.transact(c, res)
	case *cut.MakeCut, *cut.RollbackCut, *cut.DeleteCut, *history.SaveAll:
		code, repeated = m.several(c, res, states)
	default: // the model ignores other commands; CheckStore verifies their effects
		code = got
	}
	m.abortStalled(res)
	if got != code || res.Number != number || res.Repeated != (repeated && code == hawser.CodeOK) {
		m.t.Fatalf("%T %+v\nanswered %s (%v), number %d, repeated %t\nexpected %s, number %d, repeated %t", c, c,
			got, res.Err, res.Number, res.Repeated, code, number, repeated)
	}
	if !res.Repeated && uint64(res.Revision) != m.revision {
		m.t.Fatalf("%T: revision %d, expected %d after %d", c, res.Revision, m.revision, before)
	}
}

func (m *model) undelete(id hawser.AgentID) (hawser.Code, uint64) {
	a := m.agent(id)
	switch was := a.trash; {
	case was == nil && a.live == 0:
		return hawser.CodeNotFound, 0
	case was == nil:
		return hawser.CodeOK, a.live
	case was[0].level < table.Level3 && (a.live != 0 || a.head() != was[0].head+1):
		return hawser.CodeRefused, 0
	case m.locked(id):
		return hawser.CodeTxnLocked, 0
	default:
		if a.live != 0 || len(was) > 1 {
			m.outcomes["undeleted before other versions"]++
		}
		if m.level >= table.Level7 {
			a.spared, a.sparedUntil = was[len(was)-1].live, m.time+7*24*3600e9
		}
		a.live, a.floor, a.trash = max(a.live, was[len(was)-1].live), was[0].floor, nil
		m.revision++
		return hawser.CodeOK, a.live
	}
}

func (m *model) add(a *modelAgent, n modelNumber) uint64 {
	a.numbers = append(a.numbers, &n)
	m.revision++
	return a.head()
}

func (m *model) save(c *history.Save, got hawser.Code, states map[hawser.Hash][]byte) (hawser.Code, uint64) {
	a := m.agent(c.Agent)
	if code := m.mayStage(a, c, got); code != hawser.CodeOK {
		return code, 0
	}
	a.live = m.add(a, modelNumber{kind: hawser.RequestSave, nonce: c.Request.Nonce, expect: c.Expect, sha: c.SHA256, state: states[c.SHA256], tags: a.tagsAfter(c)})
	return hawser.CodeOK, a.live
}

// mayStage returns the error code that the model expects when the machine stores the content of
// save c. got is the code that the machine returned, which the model accepts in cases that it
// cannot predict.
func (m *model) mayStage(a *modelAgent, c *history.Save, got hawser.Code) hawser.Code {
	if c.Content.Parts > 0 && got == hawser.CodeInvalid {
		return got // accept the machine's answer, because the model does not track uploads
	}
	if c.Base != nil {
		if a.live == 0 || c.Base.Number != a.live || a.numbers[a.live-1].sha != c.Base.SHA256 || a.numbers[a.live-1].bad {
			return hawser.CodeKeyframeNeeded
		}
		if got == hawser.CodeKeyframeNeeded {
			m.refused++
			return got
		}
	}
	return hawser.CodeOK
}

// copy adds a version to agent id that equals the given version of source.
func (m *model) copy(id, source hawser.AgentID, number uint64, n modelNumber) (hawser.Code, uint64) {
	v, code := m.agent(source).restorable(number)
	if v == nil {
		return code, 0
	}
	n.sha, n.state, n.tags = v.sha, v.state, m.agent(source).tags()
	if n.kind == hawser.RequestRollback && m.level >= table.Level11 {
		n.tags = replaceTags(n.tags, v.tags, true)
	}
	a := m.agent(id)
	a.live = m.add(a, n)
	return hawser.CodeOK, a.live
}

func (m *model) prune(c *history.Prune) hawser.Code {
	a := m.agent(c.Agent)
	switch {
	case c.Stamp != m.retention || m.isPaused:
		return hawser.CodeRefused
	case a.live == 0:
		return hawser.CodeNotFound
	}
	pruned := false
	for _, r := range c.Ranges {
		for n := r.From; n <= min(r.To, a.head()); n++ {
			isSpared := n <= a.spared && m.time < a.sparedUntil
			if v, _ := a.version(n); v != nil && !v.pinned && !isSpared && n != a.live && !m.inCut(c.Agent, n) {
				v.gone, pruned = true, true
			}
		}
	}
	if pruned {
		m.revision++
	}
	return hawser.CodeOK
}

func (m *model) remove(c *history.Remove) hawser.Code {
	a := m.agent(c.Agent)
	var there []*modelNumber
	for _, n := range c.Numbers {
		switch v, code := a.version(n); {
		case code == hawser.CodeVersionGone:
		case v == nil:
			return code
		case n == a.live || v.pinned || m.inCut(c.Agent, n):
			return hawser.CodeRefused
		default:
			there = append(there, v)
		}
	}
	for _, v := range there {
		v.gone = true
	}
	if len(there) > 0 {
		m.revision++
		if a.numbers[a.live-1].bad {
			m.retention = m.revision
		}
	}
	return hawser.CodeOK
}

// check compares every version of every agent with the machine's.
func (m *model) check(machine *fsm.Machine) {
	m.t.Helper()
	v, err := machine.View()
	if err != nil {
		m.t.Fatal(err)
	}
	defer v.Close()
	m.checkHoldings(v)
	m.checkTxns(v)
	m.checkTags(v)
	for id, a := range m.agents {
		if a.head() == 0 {
			continue
		}
		m.checkAgent(v, id, a)
		for n := uint64(1); n <= a.head(); n++ {
			want, code := a.restorable(n)
			got, state, err := v.Materialise(id, n)
			if hawser.CodeOf(err) != code {
				m.t.Fatalf("%s@%d: %v, expected %s", id, n, err, code)
			}
			if want != nil && (!bytes.Equal(state, want.state) || got.Pinned != want.pinned || got.Txn != want.txn || got.SHA256 != sha256.Sum256(state)) {
				m.t.Fatalf("%s@%d: restored %q\nsaved    %q", id, n, state, want.state)
			}
		}
	}
}

func (m *model) checkAgent(v *fsm.View, id hawser.AgentID, a *modelAgent) {
	m.t.Helper()
	got, err := v.Agent(id)
	if err != nil {
		m.t.Fatal(err)
	}
	var there []uint64
	for n := a.head(); n > a.floor; n-- {
		if !a.numbers[n-1].gone {
			there = append(there, n)
		}
	}
	if got.Epoch != a.epoch || got.Fenced != a.fenced {
		m.t.Fatalf("%s: epoch %d, fenced %t, expected %d, %t", id, got.Epoch, got.Fenced, a.epoch, a.fenced)
	}
	if got.Head != a.head() || got.Versions != uint64(len(there)) || (got.Version == nil) != (a.live == 0) || got.Version != nil && got.Version.Number != a.live {
		m.t.Fatalf("%+v, expected head %d, live %d, %d versions", got, a.head(), a.live, len(there))
	}
	listed, err := v.Versions(id, 0, hawser.MaxPage)
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		m.t.Fatal(err)
	}
	equal := slices.EqualFunc(listed, there, func(v hawser.Version, n uint64) bool { return v.Number == n })
	if a.live != 0 && !equal {
		m.t.Fatalf("%s: listed %s, expected %v", id, fmt.Sprint(listed), there)
	}
}
