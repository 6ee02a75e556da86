// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// runExcept performs the first possible action whose kind is not listed, until there is none.
func (w *world) runExcept(t *testing.T, kinds ...actionKind) {
	t.Helper()
	for range 20 * maxHistory {
		if w.violation != "" {
			t.Fatal(w.violation)
		}
		actions := slices.DeleteFunc(w.progress(), func(a action) bool { return slices.Contains(kinds, a.kind) })
		if len(actions) == 0 {
			return
		}
		w.do(actions[0])
	}
	t.Fatal("livelock")
}

// runFor runs a world with regular ticks.
func (w *world) runFor(t *testing.T, d time.Duration, except ...actionKind) {
	t.Helper()
	w.runExcept(t, except...)
	for range d / tickInterval {
		w.pass(tickInterval)
		w.runExcept(t, except...)
	}
}

// wantDecisions compares the decisions with a string of c for committed, a for aborted and - for undecided.
func (w *world) wantDecisions(t *testing.T, want string) {
	t.Helper()
	var got strings.Builder
	for _, c := range w.calls {
		got.WriteString(map[hawser.TxnState]string{0: "-", hawser.TxnCommitted: "c", hawser.TxnAborted: "a"}[c.decision])
	}
	if got.String() != want {
		t.Fatalf("%s after the start, the decisions are %s, want %s", w.now.Sub(start), &got, want)
	}
}

// Claim: a seller votes for all its buyers before the first command is applied, and no transaction gets a record.
func TestScheduler_VotesAhead(t *testing.T) {
	w := newWorld(newShape("oooso", "ba ca da ea ba", 2), nil)
	w.runExcept(t, doApply)
	if len(w.queue) != 5 {
		t.Fatalf("%d commands are proposed, want 5", len(w.queue))
	}
	w.runExcept(t)
	w.wantDecisions(t, "ccccc")
	if w.model.records != 0 {
		t.Errorf("%d transactions have got a record, want none", w.model.records)
	}
}

// Claim: a no that rests on a state that never commits does not count.
func TestScheduler_AsksAgainAfterADroppedVote(t *testing.T) {
	w := newWorld(newShape("ooo", "ab ac", 1), nil)
	w.runExcept(t, doApply)
	w.reject()
	w.runExcept(t, doBegin)
	w.wantDecisions(t, "-c")
}

// Claim: a buyer without a voter does not delay its seller's other transactions, and pays when it returns.
func TestScheduler_AbsentBuyer(t *testing.T) {
	w := newWorld(newShape("oxo", "ba ca ca", 2), nil)
	w.begin(0)
	w.runExcept(t, doBegin, doStore)
	w.runExcept(t, doStore)
	w.wantDecisions(t, "-cc")
	w.do(action{faultOwner, 1})
	w.runExcept(t)
	w.wantDecisions(t, "ccc")
}

// Claim: a seller is released from its yes while the buyer is absent, and votes again when the buyer returns.
func TestScheduler_AbsentBuyerOfAnIdleSeller(t *testing.T) {
	w := newWorld(newShape("ox", "ba", 2), nil)
	w.runFor(t, maxTimeout+tickInterval, doStore)
	for agent, l := range w.leader.lines {
		if len(l.asks) > 0 {
			t.Errorf("%s still has an open vote", agent)
		}
	}
	w.wantDecisions(t, "-")
	w.do(action{faultOwner, 1})
	w.runExcept(t)
	w.wantDecisions(t, "c")
}

// Claim: a slow buyer delays its seller's other transactions only until it is late, and then still pays.
func TestScheduler_SlowBuyer(t *testing.T) {
	w := newWorld(newShape("ooo", "ba ca ca", 2), nil)
	w.processes[1].prepareTime = 5 * time.Second
	w.runFor(t, minTimeout+tickInterval)
	w.wantDecisions(t, "-cc")
	w.runFor(t, recordDelay-minTimeout)
	if !w.model.txns[0].hasRecord {
		t.Error("the slow transaction has no record")
	}
	w.runFor(t, 5*time.Second)
	w.wantDecisions(t, "ccc")
}

// Claim: a transaction between two slow agents commits, although both always have younger transactions.
func TestScheduler_SlowAgentsMeet(t *testing.T) {
	w := newWorld(newShape("oooo", "ab"+strings.Repeat(" ac bd", 14), 20), nil)
	w.processes[0].prepareTime = 300 * time.Millisecond
	w.processes[1].prepareTime = 700 * time.Millisecond
	w.runFor(t, 2*time.Second)
	if got := w.calls[0].decision; got != hawser.TxnCommitted {
		t.Errorf("the oldest transaction is %s after 2 s, want it committed", got)
	}
	w.runFor(t, 15*time.Second)
	w.wantDecisions(t, strings.Repeat("c", 29))
}

// Claim: the scheduler refuses a transaction that would time out in a line. If no time is left for a retry, it
// accepts the transaction without giving it a place.
func TestScheduler_Admission(t *testing.T) {
	for timeout, want := range map[time.Duration]struct {
		code   hawser.Code
		places int
	}{
		20 * time.Second: {hawser.CodeOK, 1},
		3 * time.Second:  {hawser.CodeOverloaded, 0},
		time.Second:      {hawser.CodeOK, 0},
	} {
		w := newWorld(newShape("oo", strings.Repeat("ab ", 30), 30), nil)
		w.processes[1].prepareTime = 400 * time.Millisecond
		for i := range 29 {
			w.begin(i)
		}
		w.runFor(t, 4*time.Second, doBegin)
		l := w.leader.lines[agentID(1)]
		waiting := len(l.parts)
		b := w.request(29)
		b.Deadline = w.now.Add(timeout).UnixNano()
		var err error
		w.update(func(s *scheduler) { _, _, err = s.arrive(b) })
		if places := len(l.parts) - waiting; hawser.CodeOf(err) != want.code || places != want.places {
			t.Errorf("with %s behind %d votes of 400 ms: got %v and %d places, want %+v", timeout, waiting, err, places, want)
		}
		w.runExcept(t, doBegin)
	}
}

// Claim: a finished agent votes no, also if it finishes while its worker prepares.
func TestScheduler_FinishedAgent(t *testing.T) {
	m := newMachine(t)
	defer m.close()
	w := newWorld(newShape("os", "ab ab", 2), m)
	w.begin(0)
	w.save(1, map[string]string{"hawser.finished": "true"})
	w.load(1, &w.processes[2].seats[1], 2)
	w.runExcept(t)
	w.wantDecisions(t, "aa")
}

// Claim: the voters learn of a commit whose record a sweep removes before the scheduler gets the result.
func TestScheduler_CommitAndSweepInOneBatch(t *testing.T) {
	w := newWorld(newShape("oo", "ab", 1), nil)
	w.begin(0)
	w.do(action{faultLookup, 0})
	w.do(action{kind: doApply})
	w.runExcept(t, doApply)
	w.applyNext()
	w.now = deadline
	w.apply(&twophase.SweepTxns{IDs: []hawser.TxnID{txnID(0)}})
	w.runExcept(t)
	w.wantDecisions(t, "c")
}

// Claim: manual transactions of one agent follow each other without a tick.
func TestScheduler_ManualTransactions(t *testing.T) {
	w := newWorld(newShape("os", "ab! ab! ba!", 2), nil)
	w.runExcept(t)
	w.wantDecisions(t, "ccc")
}
