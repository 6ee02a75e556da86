// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"math/rand/v2"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
)

var paymentOf30 = payment{from: "payer", amount: "30"}

// newPaidStep returns a run whose step has committed paymentOf30.
func newPaidStep(t *testing.T) (*stepRun, hawser.TxnID) {
	t.Helper()
	r := newStepRun(t, rand.New(rand.NewPCG(1, 1)))
	paid := &stepTxn{id: r.must(r.newRequest(paymentOf30)).Txn.ID}
	r.wantCode("voted", r.vote(paid, "shop"), hawser.CodeOK)
	r.wantCode("committed", r.vote(paid, "payer"), hawser.CodeOK)
	return r, paid.id
}

// Claim: an agent that is created under the name of a deleted one pays for itself, and the delete leaves
// no entry behind.
func TestSteps_RecreatedAgentPays(t *testing.T) {
	for _, keep := range []bool{false, true} {
		r, _ := newPaidStep(t)
		head := r.head("payer").Number
		r.must(&history.Delete{Agent: agentID("payer"), Request: r.request(head), Keep: keep})
		r.takeOver()
		r.wantCode("without a version", r.try(r.newRequest(paymentOf30)), hawser.CodeNotFound)
		first := newSave(agentID("payer"), "new", "")
		first.Request = r.request(head + 1)
		first.Fence = r.fence
		first.Keep = &history.KeepCommits{}
		r.must(first)
		if got := r.must(r.newRequest(paymentOf30)).Txn; got.State != hawser.TxnPending {
			t.Errorf("keep %t: the new agent got %+v, want a new transaction", keep, got)
		}
		fsm.CheckStore(t, r.m)
		r.must(&history.EmptyTrash{Agents: []hawser.AgentID{agentID("payer")}, Before: r.now})
		if got := fsm.CountKeys(t, r.m)[table.PrefixStep]; got != 1 {
			t.Errorf("keep %t: got %d entries, want only that of the new transaction", keep, got)
		}
	}
}

// Claim: a request that is delayed past the save of its durable step does not commit again. That save
// refuses neither the requests of other scopes, nor a new run of its own scope.
func TestSteps_LateRequestOfForgottenScope(t *testing.T) {
	r, _ := newPaidStep(t)
	late := r.newRequest(paymentOf30)
	other := r.newRequest(payment{scope: 1, from: "bank", amount: "30"})
	other.ID = txnID("other")
	s := newSave(agentID("payer"), "recorded", "")
	s.Request = r.request(r.head("payer").Number)
	s.Fence = r.fence
	s.Keep = &history.KeepCommits{Except: []table.StepScope{{paymentOf30.scope}}}
	r.must(s)

	r.wantCode("the late request", r.try(late), hawser.CodeConflict)
	r.wantCode("another scope", r.try(other), hawser.CodeOK)
	if got := r.must(r.newRequest(paymentOf30)).Txn; got.State != hawser.TxnPending {
		t.Errorf("a new run of the scope got %+v, want a new transaction", got)
	}
	fsm.CheckStore(t, r.m)
}

func newDeduplicated(until int64, agents ...string) *twophase.BeginTxn {
	b := newTxn("t", until, agents...)
	b.Deduplicate = true
	return b
}

// Claim: with Deduplicate, an ID joins its undecided attempt, returns its commit, refuses other
// participants, and commits again after a rollback. Its entry in the log is not protected.
func TestTxnLog_Deduplicate(t *testing.T) {
	m := newLogMachine(t, fsm.MaxLevel)
	attempt := m.at(1, newDeduplicated(10, "a"))[0].Txn.Attempt
	joiner := newDeduplicated(40, "a")
	if got := m.at(2, joiner)[0].Txn; got.Attempt != attempt {
		t.Fatalf("a second request got %+v, want attempt %d", got, attempt)
	}
	vote := newVote("t", "a", "paid", 1)
	vote.Quiet = true
	m.at(3, vote)
	m.at(20, sweepOf("t"))

	got := m.at(21, newDeduplicated(30, "a"))[0].Txn
	if got.Attempt != attempt || !got.Repeated {
		t.Errorf("a repeat got %+v, want the first commit", got)
	}
	if got.Once {
		t.Error("the repeat has protected the entry")
	}
	if err := m.try(21, newDeduplicated(30, "a", "b")); hawser.CodeOf(err) != hawser.CodeRequestMismatch {
		t.Errorf("other participants got %v, want a mismatch", err)
	}

	m.at(22, &history.Rollback{Agent: agentID("a"), Number: 1, Request: history.Request{Nonce: nonce("back"), Seen: 2}})
	if err := m.try(23, joiner); hawser.ReasonOf(err) != hawser.ReasonTxnIDInUse {
		t.Errorf("a late copy of the request that saw the commit got %v, want that the id is in use", err)
	}
	if got := m.at(23, newDeduplicated(50, "a", "b"))[0].Txn; got.State != hawser.TxnPending {
		t.Errorf("after the rollback, got %+v, want a new transaction", got)
	}
	fsm.CheckStore(t, m.m)
}

// Claim: with Deduplicate, an ID returns an older commit that a rollback has brought back.
func TestTxnLog_DeduplicateRedone(t *testing.T) {
	m := newLogMachine(t, fsm.MaxLevel)
	commit := func(now int64, head uint64) uint64 {
		attempt := m.at(now, newDeduplicated(now+5, "a"))[0].Txn.Attempt
		vote := newVote("t", "a", "paid", head)
		vote.Quiet = true
		m.at(now, vote)
		m.at(now+5, sweepOf("t"))
		return attempt
	}
	first := commit(2, 1)
	m.at(10, &history.Rollback{Agent: agentID("a"), Number: 1, Request: history.Request{Nonce: nonce("back"), Seen: 2}})
	commit(11, 3)
	m.at(20, &history.Rollback{Agent: agentID("a"), Number: 2, Request: history.Request{Nonce: nonce("forth"), Seen: 4}})

	if got := m.at(21, newDeduplicated(30, "a"))[0].Txn; got.Attempt != first || !got.Repeated {
		t.Errorf("got %+v, want the first commit, which is in effect again", got)
	}
	if err := m.try(21, newDeduplicated(30, "a", "b")); hawser.CodeOf(err) != hawser.CodeRequestMismatch {
		t.Errorf("other participants got %v, want a mismatch", err)
	}
}
