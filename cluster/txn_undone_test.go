// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a partly undone commit raises its condition. An acknowledgement ends the condition, and a permit
// lets the id commit exactly once more.
func TestTransact_Undone(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		nodes := simtest.StartCluster(t, 1)
		withAPI(t, nodes)
		c, ctx := nodes.Client(), t.Context()
		expect := func(what string, err, want error) {
			t.Helper()
			if !errors.Is(err, want) {
				t.Fatalf("%s: %v, want %v", what, err, want)
			}
		}
		awaitCondition := func(n int) {
			t.Helper()
			line := fmt.Sprintln(`hawser_condition{name="txn-partly-undone"}`, n)
			for range 120 {
				if strings.Contains(string(metricsOf(t, nodes.Node(0), "")), line) {
					return
				}
				time.Sleep(time.Second) // virtual time
			}
			t.Fatalf("the metrics lack %s", line)
		}
		saveIfMissing := func(name string, want int) {
			t.Helper()
			status, body := overHTTP(t, nodes, "POST /v1/save-all", "", "", fmt.Sprintf(`{"agent":"x","size":0,"if_missing":[%q]}`+"\n", name))
			if text := body(); status != want {
				t.Errorf("a save if %q is missing: %d %s, want %d", name, status, text, want)
			}
		}
		attendAll(t, c, new(atomic.Bool), "payer", "payee")
		order := client.Txn{ID: "fee", Once: true, Participants: tasks("payer", "payee")}
		commit, err := c.Transact(ctx, order)
		expect("the first commit", err, nil)
		undo := func(p hawser.TxnParticipant) {
			t.Helper()
			_, err := c.Agent(p.Agent.Name).Rollback(ctx, p.Version-1, client.Overwrite())
			expect("a rollback", err, nil)
		}
		undo(commit.Participants[0])
		awaitCondition(1)
		saveIfMissing("payer", http.StatusPreconditionFailed)
		saveIfMissing("", http.StatusBadRequest)
		saveIfMissing("unused", http.StatusCreated)
		_, err = c.AcknowledgeUndo(ctx, commit, "")
		expect("the acknowledgement", err, nil)
		awaitCondition(0)

		for range 2 { // the second round must wait for the deadline of the undone commit
			undo(commit.Participants[0])
			undo(commit.Participants[1])
			_, err = c.Transact(ctx, order)
			expect("a repeat without a permit", err, hawser.ErrTxnUndone)
			_, err = c.PermitTxn(ctx, commit, "")
			expect("the permit", err, nil)
			for _, wantRepeated := range []bool{false, true} {
				commit, err = c.Transact(ctx, order)
				expect("a repeat with a permit", err, nil)
				if commit.Repeated != wantRepeated {
					t.Errorf("got %+v, want repeated: %t", commit, wantRepeated)
				}
			}
		}
	})
}

// Claim: a worker that starts later changes no reason in the log, and a long prefix fits into a reason.
func TestTxnLog_KeepsTheReasonOfATimeout(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c, ctx := simtest.StartCluster(t, 1, simtest.InMemory).Client(), t.Context()
		prefix := "x" + strings.Repeat("é", 200)
		saveEach(t, c, prefix+"/ann")
		timeOut := func() {
			if _, err := c.Transact(ctx, client.Txn{Participants: tasks(prefix + "/ann")}); !errors.Is(err, hawser.ErrTxnAborted) {
				t.Fatalf("got %v, want an abort", err)
			}
		}
		timeOut()
		var worker sync.WaitGroup
		t.Cleanup(worker.Wait)
		worker.Go(func() {
			_ = agent.Serve(ctx, c, agent.Service[int]{Prefix: prefix}, func(context.Context, *agent.Turn[int]) error { return nil })
		})
		timeOut()
		var got []string
		for txn, err := range c.TxnLog(ctx, client.TxnFilter{}) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, txn.Participants[0].Reason)
		}
		slices.Sort(got)
		want := []string{"", `no worker votes for the prefix "x` + strings.Repeat("é", 49) + `..."; serve it with a prepare function`}
		if !slices.Equal(got, want) {
			t.Errorf("got the reasons %q, want %q", got, want)
		}
	})
}

// Claim: the error of a transaction that waits in vain for a served agent gives that reason, and so
// does the error of its retry.
func TestTransact_NamesServedAgents(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c, ctx := simtest.StartCluster(t, 1, simtest.InMemory).Client(), t.Context()
		saveEach(t, c, "users/ann", "down")
		var worker sync.WaitGroup
		t.Cleanup(worker.Wait)
		worker.Go(func() {
			_ = agent.Serve(ctx, c, agent.Service[int]{Prefix: "users"}, func(context.Context, *agent.Turn[int]) error { return nil })
		})
		for name, want := range map[string]bool{"users/ann": true, "down": false} {
			info, err := c.Transact(ctx, client.Txn{Participants: tasks(name)})
			if !errors.Is(err, hawser.ErrTxnAborted) {
				t.Fatalf("%s: %v, want an abort", name, err)
			}
			if got := strings.Contains(err.Error(), `no worker votes for the prefix "users"`); got != want {
				t.Errorf("%s: %v; want the reason: %t", name, err, want)
			}
			_, again := c.Transact(ctx, client.Txn{ID: info.ID.ID, Deadline: info.DeadlineAt, Participants: tasks(name)})
			if again == nil || again.Error() != err.Error() {
				t.Errorf("%s: the retry got %v, want %v", name, again, err)
			}
		}
	})
}
