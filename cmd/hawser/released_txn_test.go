// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// releasedTxn is a recorded transaction of the agents ID/a and ID/b. Agent a votes yes, to replace
// its state "before" with "after".
type releasedTxn struct {
	id    string
	voteB hawser.Vote
	state hawser.TxnState
	// isDone is false if agent a has yet to acknowledge a decision.
	isDone bool
}

var releasedTxns = []releasedTxn{
	{"committed", hawser.VoteYes, hawser.TxnCommitted, true},
	{"aborted", hawser.VoteNo, hawser.TxnAborted, true},
	{"unacknowledged-commit", hawser.VoteYes, hawser.TxnCommitted, false},
	{"unacknowledged-abort", hawser.VoteNo, hawser.TxnAborted, false},
	{"open", hawser.VoteNone, hawser.TxnPending, false},
}

// Claim: the transactions in a release's data directory and archive keep their decisions and can be
// completed, and a crew with pending messages can be rolled back to the release's cut.
func TestReleased_TransactionsAndCut(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	aged.Exempt(t, "the clusters start from recorded data")
	if compat.Writing() {
		recordTransactionsAndCut(t)
	}
	for _, file := range compat.Files(t, "transactions.json") {
		check := func(t *testing.T, c *hawsertest.Cluster, isRestored bool) {
			t.Helper()
			compareAnswers(t, c, file, isRestored)
			for _, x := range releasedTxns {
				x.complete(t, c)
			}
			if _, err := c.Client().RollbackTo(t.Context(), "ordered"); err != nil {
				t.Fatal(err)
			}
			expectReleasedState(t, c, "crew/planner", "ordered")
			expectReleasedState(t, c, "crew/clerk", "idle")
		}
		stem := strings.TrimSuffix(file, ".json")
		t.Run(compat.Commit(file)+"/directory", func(t *testing.T) {
			dir := compat.Unpack(t, stem+".tar.zst")
			check(t, hawsertest.StartCluster(t, 1, func(cfg *cluster.Config) { cfg.DataDir = dir }), false)
		})
		t.Run(compat.Commit(file)+"/archive", func(t *testing.T) {
			c := hawsertest.StartCluster(t, 1)
			printed(t, c, "snapshot restore "+stem+".hawser")
			if _, err := c.Client().Agent("crew/clerk").Show(t.Context()); err != nil { // the client learns of the new generation
				t.Fatal(err)
			}
			check(t, c, true)
		})
	}
}

func expectReleasedState(t *testing.T, c *hawsertest.Cluster, agent, want string) {
	t.Helper()
	if got := printed(t, c, "state restore "+agent); got != want {
		t.Errorf("%s has the state %v, want %s", agent, got, want)
	}
}

// complete checks that agent a learns the decision unless it has acknowledged it, and then takes
// part in a new transaction.
func (x releasedTxn) complete(t *testing.T, c *hawsertest.Cluster) {
	t.Helper()
	db, agent := c.Client(), x.id+"/a"
	want, state := hawser.TxnAborted, "before"
	if x.state == hawser.TxnCommitted {
		want, state = x.state, "after"
	}
	if !x.state.Decided() { // its deadline has passed, unless the recording is new
		if _, err := db.AbortTxn(t.Context(), x.id, "agent b is down"); err != nil {
			t.Fatal(err)
		}
	}
	expectReleasedState(t, c, agent, state)

	var learned atomic.Value
	defer participateAs(t, db.Agent(agent), "next", func(id hawser.TxnID, decision hawser.TxnState) error {
		if id.ID == x.id {
			learned.Store(decision)
		}
		return nil
	})()
	next := client.Txn{Participants: []client.TxnTask{{Agent: agent}}, Timeout: hawser.MaxTxnTimeout / 2}
	if _, err := db.Transact(t.Context(), next); err != nil {
		t.Fatalf("the transaction after %s: %v", x.id, err)
	}
	expectReleasedState(t, c, agent, "next")
	if got := learned.Load(); x.isDone && got != nil || !x.isDone && got != want {
		t.Errorf("%+v: the participant has learned the decision %v", x, got)
	}
}

// participateAs votes for a state, or votes no if the state is empty, until stop is called. It
// passes each decision to apply.
func participateAs(t *testing.T, a *client.Agent, state string, apply func(hawser.TxnID, hawser.TxnState) error) (stop func()) {
	t.Helper()
	p := client.Participant{
		Prepare: func(context.Context, client.TxnRequest) ([]byte, error) {
			if state == "" {
				return nil, client.VoteNo("out of stock")
			}
			return []byte(state), nil
		},
		Commit:   func(_ context.Context, id hawser.TxnID, _ uint64) error { return apply(id, hawser.TxnCommitted) },
		Rollback: func(_ context.Context, id hawser.TxnID) error { return apply(id, hawser.TxnAborted) },
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := a.Participate(ctx, p); ctx.Err() == nil {
			t.Error(err)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// record brings the transaction into its state.
func (x releasedTxn) record(t *testing.T, c *hawsertest.Cluster) {
	t.Helper()
	db := c.Client()
	await := func(isReached func(hawser.TxnInfo) bool) {
		c.Eventually("transaction "+x.id+" advances", func() error {
			info, err := db.Txn(t.Context(), x.id)
			if err == nil && !isReached(info) {
				return fmt.Errorf("it is %+v", info)
			}
			return err
		})
	}
	var initiator sync.WaitGroup
	defer initiator.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	tasks := []client.TxnTask{{Agent: x.id + "/a", Payload: []byte("debit")}, {Agent: x.id + "/b", Payload: []byte("credit")}}
	initiator.Go(func() {
		_, err := db.Transact(ctx, client.Txn{ID: x.id, Participants: tasks, Timeout: hawser.MaxTxnTimeout / 2})
		t.Logf("the initiator of %s: %v", x.id, err)
	})

	defer participateAs(t, db.Agent(x.id+"/a"), "after", func(hawser.TxnID, hawser.TxnState) error {
		if x.isDone {
			return nil
		}
		return errors.New("the database is down")
	})()
	await(func(info hawser.TxnInfo) bool { return info.Participants[0].Vote == hawser.VoteYes })
	if x.voteB == hawser.VoteNone {
		return
	}
	stateB := ""
	if x.voteB == hawser.VoteYes {
		stateB = "after"
	}
	defer participateAs(t, db.Agent(x.id+"/b"), stateB, func(hawser.TxnID, hawser.TxnState) error { return nil })()
	await(func(info hawser.TxnInfo) bool {
		hasBFinished := x.voteB == hawser.VoteNo || info.Participants[1].Acknowledged
		return info.State == x.state && info.Done == x.isDone && hasBFinished
	})
}

// recordTransactionsAndCut records an archive, command outputs and a data directory. The node is
// restarted once and killed at the end, so that both the storage engine and the log contain
// transactions.
func recordTransactionsAndCut(t *testing.T) {
	t.Helper()
	c, file := hawsertest.StartCluster(t, 1), filepath.Join(t.TempDir(), "file")
	pass := func(line, content string) {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		printed(t, c, line+" -f "+file)
	}
	pass("state save crew/planner", "ordered")
	pass("state save crew/clerk", "idle")
	pass("message send crew/clerk", "consumed after the cut")
	pass("message send crew/clerk", "pending before and after the cut")
	pass("message send crew/planner", "pending before and after the cut")
	printed(t, c, "cut create ordered --prefix crew")
	pass("state save crew/clerk --consume 1", "booked")
	pass("state save crew/planner", "ordered again")
	pass("message send crew/clerk", "sent after the cut")

	var answers []compat.Answer
	note := func(line string, isArchived bool) {
		answers = append(answers, compat.Answer{Command: line, Archived: isArchived, Printed: printed(t, c, line)})
	}
	for i, x := range releasedTxns {
		if i == 3 {
			c.Stop(0)
			c.Restart(0)
		}
		pass("state save "+x.id+"/a", "before")
		pass("state save "+x.id+"/b", "before")
		x.record(t, c)
		note("state restore "+x.id+"/b", true)
		note("state versions "+x.id+"/a", false)
		if x.state.Decided() && !x.isDone { // the other transactions change at their deadlines
			note("txn show "+x.id, true)
		}
	}
	for _, line := range []string{"cut show ordered", "message list crew/clerk", "message list crew/planner"} {
		note(line, true)
	}
	compat.WriteAnswers(t, "transactions.json", answers)
	printed(t, c, "snapshot save "+file+" --all-namespaces --force")
	compat.Write(t, "transactions.hawser", compat.Read(t, file))
	c.Kill(0)
	compat.Write(t, "transactions.tar.zst", compat.Pack(t, c.Config(0).DataDir))
}
