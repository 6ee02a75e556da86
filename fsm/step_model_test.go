// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/testutil"
)

// payment is the identity of a transaction of the agent "payer".
type payment struct {
	scope      byte
	from       string
	amount     string
	occurrence uint64
}

// stepTxn is a transaction that the payer has begun.
type stepTxn struct {
	payment
	id    hawser.TxnID
	fence uint64
	// isForgotten is set once the payer's step no longer has the undecided transaction.
	isForgotten bool
	// version is the payer's version that the commit has created, or 0.
	version uint64
}

// stepCut is a cut of all agents, with the commits that the payer's step had.
type stepCut struct {
	*hawser.Cut
	commits map[payment]*stepTxn
}

// stepRun plays the steps of the agent "payer", and predicts the answer to each of its requests.
type stepRun struct {
	*crewMachine
	rng   *rand.Rand
	lease hawser.LeaseID
	fence uint64
	// start is the version of the last save that has ended a step.
	start   uint64
	commits map[payment]*stepTxn
	// undecided holds the undecided transactions, oldest first.
	undecided []*stepTxn
	cuts      []stepCut
	seen      map[string]int
}

var stepAgents = []string{"bank", "payer", "shop"}

func newStepRun(t *testing.T, rng *rand.Rand) *stepRun {
	t.Helper()
	r := &stepRun{crewMachine: newCrewMachine(t, fsm.MaxLevel, stepAgents...), rng: rng, commits: map[payment]*stepTxn{}, seen: map[string]int{}}
	r.takeOver()
	return r
}

// takeOver gives the payer a new owner.
func (r *stepRun) takeOver() {
	if !r.lease.IsZero() {
		r.must(&claim.EndLease{Lease: r.lease})
	}
	r.lease = hawser.LeaseID(nonce(fmt.Sprint("lease ", len(r.entries))))
	r.must(&claim.OpenLease{Lease: r.lease, Instance: "worker", TTL: 10 * time.Second})
	r.fence = r.must(&claim.Acquire{Resource: claim.Of(agentID("payer")), Lease: r.lease}).Grant.Token
}

// newRequest returns a request for p with a new ID. The order of its participants is random.
func (r *stepRun) newRequest(p payment) *twophase.BeginTxn {
	b := &twophase.BeginTxn{
		ID: txnID(fmt.Sprint("t", len(r.entries))), Deadline: r.now + int64(9*time.Minute),
		Participants: []twophase.TxnTask{{Agent: agentID(p.from), Payload: []byte("-" + p.amount)}, {Agent: agentID("shop"), Payload: []byte(p.amount)}},
		Step: &twophase.StepCall{
			Agent: agentID("payer"), Fence: r.fence, After: r.head("payer").Number, Scope: table.StepScope{p.scope}, Occurrence: p.occurrence,
		},
	}
	if r.rng.IntN(2) == 0 {
		slices.Reverse(b.Participants)
	}
	return b
}

func (r *stepRun) drawPayment() payment {
	return payment{byte(r.rng.IntN(2)), []string{"payer", "bank"}[r.rng.IntN(2)], []string{"30", "31"}[r.rng.IntN(6)/5], r.rng.Uint64N(4) / 3}
}

func (r *stepRun) wantCode(outcome string, res table.Result, want hawser.Code) {
	r.t.Helper()
	r.seen[outcome]++
	if got := hawser.CodeOf(res.Err); got != want {
		r.t.Fatalf("%s: got %v, want the code %v", outcome, res.Err, want)
	}
}

// awaited returns the position of the undecided attempt of p that the step still has, or -1.
func (r *stepRun) awaited(p payment) int {
	return slices.IndexFunc(r.undecided, func(t *stepTxn) bool { return t.payment == p && !t.isForgotten })
}

func (r *stepRun) pay() {
	p := r.drawPayment()
	b := r.newRequest(p)
	res := r.must(b)
	if first := r.commits[p]; first != nil {
		r.seen["repeated"]++
		if res.Txn.ID != first.id || !res.Txn.Repeated || res.Txn.State != hawser.TxnCommitted {
			r.t.Fatalf("the repeat of %+v got %+v, want the commit %s", p, res.Txn, first.id)
		}
		return
	}
	if res.Txn.ID != b.ID || res.Txn.State != hawser.TxnPending {
		r.t.Fatalf("the new payment %+v got %+v, want a new transaction", p, res.Txn)
	}
	if i := r.awaited(p); i >= 0 {
		r.wantCode("replaced", r.try(&twophase.VoteTxn{ID: r.undecided[i].id, Agent: agentID("shop"), Yes: true}), hawser.CodeRefused)
		r.undecided = slices.Delete(r.undecided, i, i+1)
	}
	r.undecided = append(r.undecided, &stepTxn{payment: p, id: b.ID, fence: r.fence})
}

// payLate sends a request that was delayed past a takeover, a save, or a newer request.
func (r *stepRun) payLate() {
	p := r.drawPayment()
	b := r.newRequest(p)
	i := r.awaited(p)
	switch {
	case i >= 0 && r.undecided[i].fence == r.fence:
		b.Deadline = r.now + int64(10*time.Second)
		r.wantCode("overtaken", r.try(b), hawser.CodeOverloaded)
	case r.start > 0 && r.rng.IntN(2) == 0:
		b.Step.After = r.start - 1
		r.wantCode("after the save", r.try(b), hawser.CodeConflict)
	default:
		r.takeOver()
		r.wantCode("after a takeover", r.try(b), hawser.CodeFenced)
	}
}

func (r *stepRun) vote(t *stepTxn, agent string) table.Result {
	v := newVote(t.id.ID, agent, "state after "+t.id.ID, r.head(agent).Number)
	v.Quiet = true
	if agent == "payer" {
		v.Fence = r.fence
	}
	return r.try(v)
}

// decide commits or aborts the oldest undecided transaction.
func (r *stepRun) decide() {
	t := r.undecided[0]
	r.undecided = r.undecided[1:]
	switch {
	case t.isForgotten && t.fence != r.fence:
		r.wantCode("abandoned", r.vote(t, "shop"), hawser.CodeRefused)
	case r.rng.IntN(5) == 0:
		r.must(&twophase.VoteTxn{ID: t.id, Agent: agentID("shop"), Reason: "closed"})
	default:
		r.wantCode("voted", r.vote(t, "shop"), hawser.CodeOK)
		r.wantCode("committed", r.vote(t, t.from), hawser.CodeOK)
		if t.from == "payer" {
			t.version = r.head("payer").Number
		}
		if !t.isForgotten {
			r.commits[t.payment] = t
		}
	}
}

func (r *stepRun) forget(isSelected func(payment) bool) {
	maps.DeleteFunc(r.commits, func(p payment, _ *stepTxn) bool { return isSelected(p) })
	for _, t := range r.undecided {
		t.isForgotten = t.isForgotten || isSelected(t.payment)
	}
}

func (r *stepRun) forgetAll() {
	r.forget(func(payment) bool { return true })
	r.start = r.head("payer").Number
}

// savePayer saves as a runner, a durable run, a program or an operator would.
func (r *stepRun) savePayer() {
	s := newSave(agentID("payer"), "saved", "")
	s.Request = r.request(r.head("payer").Number)
	s.Fence = r.fence
	switch r.rng.IntN(4) {
	case 0:
		r.must(s)
		r.forgetAll()
	case 1:
		s.Keep = &history.KeepCommits{Except: []table.StepScope{{1}}}
		r.must(s)
		r.forget(func(p payment) bool { return p.scope == 1 })
	case 2:
		s.Keep = &history.KeepCommits{}
		r.must(s)
	default:
		s.Fence = 0
		s.Force = true
		r.must(s)
		r.takeOver()
	}
}

// operate creates or deletes a cut, rolls back, or deletes and undeletes the payer.
func (r *stepRun) operate() {
	head := r.head("payer")
	switch n := r.rng.IntN(6); {
	case n == 0 && len(r.cuts) > 0:
		r.must(&cut.DeleteCut{Cut: r.cuts[0].Name, Revision: uint64(r.cuts[0].Revision)})
		r.cuts = r.cuts[1:]
	case n == 1 && len(r.cuts) > 0:
		to := r.cuts[r.rng.IntN(len(r.cuts))]
		r.must(r.rollback(to.Cut))
		r.undecided = nil
		r.forgetAll()
		r.commits = maps.Clone(to.commits)
		r.seen["returned by a cut"] += len(to.commits)
		r.takeOver()
	case n == 2 && head.Parent != 0:
		r.must(&history.Rollback{Agent: head.Agent, Number: head.Parent, Request: r.request(head.Number), Fence: r.fence})
		before := len(r.commits)
		maps.DeleteFunc(r.commits, func(_ payment, t *stepTxn) bool { return t.version > head.Parent })
		r.seen["undone"] += before - len(r.commits)
	case n == 3 && len(r.undecided) == 0:
		r.must(&history.Delete{Agent: head.Agent, Request: r.request(head.Number), Keep: true})
		r.must(&history.Undelete{Agent: head.Agent})
		r.seen["undeleted"] += len(r.commits)
		r.takeOver()
	default:
		r.cuts = append(r.cuts, stepCut{r.cut(fmt.Sprint("cut", len(r.entries)), stepAgents...), maps.Clone(r.commits)})
	}
}

// play performs one random action.
func (r *stepRun) play() {
	switch n := r.rng.IntN(20); {
	case len(r.undecided) > 3 || (n < 5 && len(r.undecided) > 0):
		r.decide()
	case n < 13:
		r.pay()
	case n < 15:
		r.payLate()
	case n < 18:
		r.savePayer()
	default:
		r.operate()
	}
}

// Claim: a step's request gets the first commit with its identity until a save ends the step, and at most
// one attempt with that identity can commit. The result does not depend on the batching.
func TestSteps_Model(t *testing.T) {
	r := newStepRun(t, rand.New(rand.NewPCG(testutil.Seed(t), 0)))
	wanted := []string{"repeated", "replaced", "overtaken", "after the save", "after a takeover", "abandoned", "returned by a cut", "undone", "undeleted"}
	isMissing := func(outcome string) bool { return r.seen[outcome] == 0 }
	for n := 0; n < 1500 || slices.ContainsFunc(wanted, isMissing); n++ {
		if n == 20_000 {
			t.Fatalf("the test has produced only %v, want %q", r.seen, wanted)
		}
		r.play()
		if n%100 == 0 {
			fsm.CheckStore(t, r.m)
		}
	}
	replay := &ledgers{machine: &machine{t: t}, rng: r.rng, log: r.entries}
	replay.checkBatching()
}
