// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// node runs a Coordinator on a machine that has the served agent a. It applies commands only on request.
type node struct {
	Coordinator
	*machine
	proposed chan fsm.Command
	stepDown func()
}

// withNode runs a test in virtual time. The machine first applies the given commands, or else saves the agent.
func withNode(t *testing.T, test func(*testing.T, *node), commands ...fsm.Command) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n := &node{machine: newMachine(t), proposed: make(chan fsm.Command, 100)}
		defer n.close()
		if commands == nil {
			commands = []fsm.Command{&history.Save{Agent: agentID(0), SHA256: hawser.Hash{1}, Content: smallContent}}
		}
		for _, c := range commands {
			if err := n.apply(time.Now(), c).Err; err != nil {
				t.Fatal(err)
			}
		}
		n.Start = func(_ context.Context, c fsm.Command) (func() (fsm.Result, error), error) {
			n.proposed <- c
			return func() (fsm.Result, error) { return fsm.Result{}, nil }, nil
		}
		ctx, stepDown := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stepDown()
		n.stepDown = stepDown
		running.Go(func() { n.Run(ctx, leader.Term{Number: 1, View: n.View, Now: time.Now}) })
		synctest.Wait()
		test(t, n)
	})
}

// response is the result of a call, which is valid once isDone is set.
type response struct {
	isDone   bool
	messages []*hawserv1.LeaderMessage
	result   fsm.Result
	err      error
}

// exchange starts a request of the test's session, and returns when the request has ended or waits.
func (n *node) exchange(t *testing.T, sequence uint64, wait time.Duration, messages ...Message) *response {
	t.Helper()
	r := &response{}
	go func() {
		r.messages, r.err = n.Exchange(t.Context(), Request{
			Sequence: sequence, Wait: wait, Rules: func() uint64 { return 0 }, Messages: func() ([]Message, error) { return messages, nil },
		})
		r.isDone = true
	}()
	synctest.Wait()
	return r
}

// begin starts a transaction of the agent, which must begin in memory.
func (n *node) begin(t *testing.T) *response {
	t.Helper()
	r := &response{}
	b := twophase.BeginTxn{ID: txnID(0), Participants: []twophase.TxnTask{{Agent: agentID(0)}}, Deadline: time.Now().Add(time.Minute).UnixNano()}
	go func() {
		r.result, r.err = n.Begin(t.Context(), b, func(context.Context, fsm.Command) (fsm.Result, error) {
			return fsm.Result{}, errors.New("the transaction has not begun in memory")
		})
		r.isDone = true
	}()
	synctest.Wait()
	return r
}

// applyProposed applies the only proposed command.
func (n *node) applyProposed(t *testing.T) {
	t.Helper()
	if len(n.proposed) != 1 {
		t.Fatalf("%d commands are proposed, want 1", len(n.proposed))
	}
	n.OnApplied(n.applyEntry(time.Now(), <-n.proposed))
	synctest.Wait()
}

func (r *response) wantMessages(t *testing.T, want int) {
	t.Helper()
	if !r.isDone || r.err != nil || len(r.messages) != want {
		t.Fatalf("got %+v, want a response with %d messages", r, want)
	}
}

func (r *response) wantError(t *testing.T, want hawser.Code) {
	t.Helper()
	if !r.isDone || hawser.CodeOf(r.err) != want {
		t.Fatalf("got %+v, want the code %s", r, want)
	}
}

func (r *response) wantWaiting(t *testing.T) {
	t.Helper()
	if r.isDone {
		t.Fatalf("got %+v, want the call to wait", r)
	}
}

func sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

var (
	attachWorker = Message{ID: prefix, VoterMessage: &hawserv1.VoterMessage{Kind: &hawserv1.VoterMessage_Attach{Attach: &hawserv1.VoterAttach{}}}}
	detachWorker = Message{ID: prefix, VoterMessage: &hawserv1.VoterMessage{Kind: &hawserv1.VoterMessage_Detach{Detach: &hawserv1.VoterDetach{}}}}
)

// Claim: requests are executed in the order of their numbers, and each ends the wait of its predecessor.
func TestSession_OrdersRequests(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		first := n.exchange(t, 1, MaxWait)
		third := n.exchange(t, 3, MaxWait, detachWorker)
		first.wantWaiting(t)
		second := n.exchange(t, 2, MaxWait, attachWorker)
		first.wantMessages(t, 0)
		second.wantMessages(t, 1)
		third.wantWaiting(t)
		if n.HasWorker(prefix) {
			t.Error("the detach was executed before the attach")
		}
		sleep(MaxWait)
		third.wantMessages(t, 0)
	})
}

// Claim: a session ends after a repeated number, a missing number or silence, and its offers end with it. A
// waiting request is no silence.
func TestSession_Ends(t *testing.T) {
	for name, end := range map[string]func(*node){
		"repeated number": func(n *node) { n.exchange(n.t, 2, 0).wantError(n.t, hawser.CodeRequestExpired) },
		"missing number": func(n *node) {
			early := n.exchange(n.t, 4, 0)
			sleep(sessionTimeout)
			early.wantError(n.t, hawser.CodeRequestExpired)
		},
		"silence": func(*node) { sleep(sessionTimeout + checkInterval) },
	} {
		t.Run(name, func(t *testing.T) {
			withNode(t, func(t *testing.T, n *node) {
				n.exchange(t, 1, 0, attachWorker).wantMessages(t, 1)
				poll := n.exchange(t, 2, time.Hour)
				sleep(MaxWait)
				poll.wantMessages(t, 0)
				if !n.HasWorker(prefix) {
					t.Fatal("the session has ended during its request")
				}
				end(n)
				if n.HasWorker(prefix) {
					t.Error("the offer outlasts its session")
				}
				n.exchange(t, 3, 0).wantError(t, hawser.CodeRequestExpired)
			})
		})
	}
}

// Claim: one command commits a transaction, and answers its initiator, a retry and the voter.
func TestCoordinator_CommitsWithOneCommand(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.exchange(t, 1, 0, attachWorker)
		call, retry := n.begin(t), n.begin(t)
		asked := n.exchange(t, 2, 0)
		asked.wantMessages(t, 1)
		ballot := &hawserv1.Ballot{Ask: asked.messages[0].GetAsk().GetAsk(), Kind: hawserv1.BallotKind_BALLOT_KIND_YES, Base: 1}
		voted := n.exchange(t, 3, MaxWait, Message{
			ID: agentID(0), VoterMessage: &hawserv1.VoterMessage{Kind: &hawserv1.VoterMessage_Ballot{Ballot: ballot}},
			State: &history.Save{SHA256: hawser.Hash{2}, Content: smallContent},
		})
		call.wantWaiting(t)
		n.applyProposed(t)
		for _, r := range []*response{call, retry} {
			if r.result.Txn == nil || r.result.Txn.State != hawser.TxnCommitted {
				t.Errorf("the initiator got %+v, want a commit", r)
			}
		}
		voted.wantMessages(t, 1)
		if got := voted.messages[0].GetDone(); !got.GetCommitted() || got.GetVersion() != 2 {
			t.Errorf("the voter got %v, want the commit of version 2", voted.messages[0])
		}
	})
}

// Claim: an undecided transaction is reported as pending only once it has a record.
func TestCoordinator_RecordsASlowTransaction(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.exchange(t, 1, 0, attachWorker)
		call := n.begin(t)
		sleep(recordDelay + tickInterval)
		call.wantWaiting(t)
		n.applyProposed(t)
		if call.result.Txn == nil || call.result.Txn.State != hawser.TxnPending {
			t.Errorf("got %+v, want a pending transaction", call)
		}
	})
}

// Claim: the end of a term ends the sessions, and leaves the outcome of a transaction in memory unknown.
func TestCoordinator_EndOfTerm(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.exchange(t, 1, 0, attachWorker)
		call := n.begin(t)
		n.exchange(t, 2, 0)
		poll := n.exchange(t, 3, MaxWait)
		n.stepDown()
		synctest.Wait()
		call.wantError(t, hawser.CodeOutcomeUnknown)
		poll.wantError(t, hawser.CodeRequestExpired)
	})
}

// Claim: a session that opens during an import leaves the coordinator running.
func TestCoordinator_SessionDuringImport(t *testing.T) {
	withNode(t, func(t *testing.T, n *node) {
		n.exchange(t, 1, 0).wantMessages(t, 0)
	}, &history.ImportStart{Archive: hawser.Hash{1}})
}
