// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// attend claims an agent and runs a participant for it until the test ends.
func attend(t *testing.T, c *client.Client, name string, p client.Participant) *client.Claim {
	t.Helper()
	own, err := c.Agent(name).Claim(t.Context(), client.TTL(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var group sync.WaitGroup
	group.Go(func() {
		if err := own.Participate(ctx, p); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v", name, err)
		}
	})
	t.Cleanup(func() {
		cancel()
		group.Wait()
	})
	return own
}

func tasks(names ...string) (tasks []client.TxnTask) {
	for _, name := range names {
		tasks = append(tasks, client.TxnTask{Agent: name, Payload: []byte("to " + name)})
	}
	return tasks
}

// Claim: if all vote yes, each agent gets a new version at one revision and is notified. If one
// votes no, nothing is saved and all prepared participants undo their work. This holds for large
// and small states, with and without an earlier state.
func TestTransact_CommitsOrAborts(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3).Client()
		large := bytes.Repeat([]byte("large state "), 100_000)
		var mu sync.Mutex
		told := map[string]string{}
		note := func(id hawser.TxnID, name, what string) error {
			mu.Lock()
			defer mu.Unlock()
			told[id.ID+" "+name] += what
			return nil
		}
		participant := func(name string, state []byte) client.Participant {
			return client.Participant{
				Prepare: func(_ context.Context, req client.TxnRequest) ([]byte, error) {
					if string(req.Payload) != "to "+name {
						t.Errorf("%s was told %q", name, req.Payload)
					}
					if strings.HasPrefix(req.ID.ID, "no-") && name == "b" {
						return nil, client.VoteNo("no funds")
					}
					return fmt.Appendf(nil, "%s%s", state, req.ID.ID), nil
				},
				Commit: func(_ context.Context, id hawser.TxnID, version uint64) error {
					return note(id, name, fmt.Sprintf("committed %d;", version))
				},
				Rollback: func(_ context.Context, id hawser.TxnID) error { return note(id, name, "rolled back;") },
			}
		}
		if _, err := c.Agent("a").Save(t.Context(), large); err != nil {
			t.Fatal(err)
		}
		owns := map[string]*client.Claim{
			"a": attend(t, c, "a", participant("a", large)),
			"b": attend(t, c, "b", participant("b", nil)),
		}
		for i := range 3 {
			id := fmt.Sprint("yes-", i)
			info, err := c.Transact(t.Context(), client.Txn{ID: id, Participants: tasks("a", "b")})
			if err != nil {
				t.Fatal(err)
			}
			var revisions []hawser.Revision
			for i, name := range []string{"a", "b"} {
				cp, err := c.Agent(name).Restore(t.Context())
				if err != nil || !strings.HasSuffix(string(cp.State), id) || cp.Version.Txn != id || cp.Version.Number != info.Participants[i].Version {
					t.Fatalf("%s: %+v %v", name, cp.Version, err)
				}
				revisions = append(revisions, cp.Version.Revision)
				if cp.Version.Epoch != info.Participants[i].Epoch || cp.Version.Epoch == 0 {
					t.Errorf("%s: epoch %d", name, cp.Version.Epoch)
				}
			}
			if revisions[0] != revisions[1] || revisions[0] != info.Revision {
				t.Errorf("revisions %v, decided at %d", revisions, info.Revision)
			}
			if i == 1 { // the owners can save on top of the versions that the transaction created
				for _, p := range info.Participants {
					name := p.Agent.Name
					if _, err := owns[name].Save(t.Context(), []byte("between"), client.ExpectVersion(p.Version)); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				}
			}
		}
		_, err := c.Transact(t.Context(), client.Txn{ID: "no-1", Participants: tasks("a", "b")})
		var aborted *hawser.TxnAbortedError
		if !errors.As(err, &aborted) || aborted.Txn.Participants[1].Vote != hawser.VoteNo || aborted.Txn.Participants[1].Reason != "no funds" {
			t.Fatalf("%v", err)
		}
		waitFor(t, "all are told", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return told["yes-2 a"] == aged.Expand("committed <v5>;") && told["yes-2 b"] == aged.Expand("committed <v4>;") &&
				told["no-1 b"] == "" && (told["no-1 a"] == "rolled back;")
		})
		if _, err := owns["a"].Save(t.Context(), []byte("free again"), client.ExpectVersion(aged.Version(5))); err != nil {
			t.Error(err)
		}
		awaitDone(t, c, "yes-2")
	})
}

// Claim: two transactions that name the same agents in opposite order are both committed. The test
// runs one pair after another, and then forty at once. If two transactions waited for each other,
// one would time out.
func TestTransact_CrossingCommit(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3).Client()
		for _, name := range []string{"a", "b"} {
			attend(t, c, name, client.Participant{Prepare: func(_ context.Context, req client.TxnRequest) ([]byte, error) { return []byte(req.ID.ID), nil }})
		}
		cross := func(pairs int) {
			var group sync.WaitGroup
			for range pairs {
				for _, order := range [][]string{{"a", "b"}, {"b", "a"}} {
					group.Go(func() {
						if _, err := c.Transact(t.Context(), client.Txn{Participants: tasks(order...), Timeout: time.Minute}); err != nil {
							t.Error(err)
						}
					})
				}
			}
			group.Wait()
		}
		for range 10 {
			cross(1)
		}
		cross(20)
	})
}

// Claim: a transaction with an unresponsive participant is aborted at its deadline, and the abort
// is reported within two seconds, even across a loss of the leader. The agent that had voted is
// then free.
func TestTransact_DeadlineFreesWhoVoted(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 3)
		c := cluster.Client()
		if _, err := c.Agent("silent").Save(t.Context(), []byte("1")); err != nil {
			t.Fatal(err)
		}
		own := attend(t, c, "a", client.Participant{Prepare: func(context.Context, client.TxnRequest) ([]byte, error) { return []byte("x"), nil }})
		const timeout = 3 * time.Second
		begin := time.Now()
		time.AfterFunc(time.Second, func() { cluster.KillLeader() })
		_, err := c.Transact(t.Context(), client.Txn{ID: "t", Participants: tasks("a", "silent"), Timeout: timeout})
		// The deadline is on the cluster's clock, which may be a little behind.
		if took := time.Since(begin); !errors.Is(err, hawser.ErrTxnAborted) || took < timeout-time.Second || took > timeout+2*time.Second {
			t.Fatalf("%v after %v", err, took)
		}
		if _, err := own.Save(t.Context(), []byte("free again")); err != nil {
			t.Error(err)
		}
	})
}

// Claim: between its yes vote and the decision, an agent accepts no other write. An initiator that
// decides manually can commit or abort.
func TestTransact_ManualLocksUntilDecided(t *testing.T) {
	t.Parallel()
	c := hawsertest.StartCluster(t, 1).Client()
	own := attend(t, c, "a", client.Participant{Prepare: func(context.Context, client.TxnRequest) ([]byte, error) { return []byte("next"), nil }})
	for _, decision := range []error{nil, errors.New("changed my mind")} {
		_, err := c.Transact(t.Context(), client.Txn{Participants: tasks("a"), Decide: func(ctx context.Context, info hawser.TxnInfo) error {
			_, err := own.Save(ctx, []byte("meanwhile"))
			var locked *hawser.TxnLockedError
			if !errors.As(err, &locked) || locked.Txn != info.ID {
				t.Errorf("a save before the decision: %v", err)
			}
			return decision
		}})
		if decision == nil && err != nil || decision != nil && !errors.Is(err, hawser.ErrTxnAborted) {
			t.Errorf("%v: %v", decision, err)
		}
		if _, err := own.Restore(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := own.Save(t.Context(), []byte("free again")); err != nil {
		t.Error(err)
	}
}

// Claim: a participant may learn of the commit before it receives the response to its yes vote. It
// must then commit exactly once, never undo its work, and continue from its staged state. Method:
// withhold the responses to votes until the client times out.
func TestTransact_DecisionBeforeTheAnswerToTheVote(t *testing.T) {
	testutil.Long(t)
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1)
		late := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			err := invoke(ctx, method, req, reply, cc, opts...)
			vote := strings.HasSuffix(method, "/Vote")
			if save, ok := req.(*hawserv1.SaveRequest); vote || ok && save.GetVote() != nil {
				<-ctx.Done()
				return ctx.Err()
			}
			return err
		}
		c, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(late)}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		if _, err := c.Agent("a").Save(t.Context(), []byte("1")); err != nil {
			t.Fatal(err)
		}
		var mu sync.Mutex
		told := map[string]string{}
		note := func(id, what string) {
			mu.Lock()
			defer mu.Unlock()
			told[id] += what
		}
		own := attend(t, c, "a", client.Participant{
			Prepare: func(_ context.Context, req client.TxnRequest) ([]byte, error) {
				if req.ID.ID == "same" {
					return nil, nil
				}
				return []byte(req.ID.ID), nil
			},
			Commit: func(_ context.Context, id hawser.TxnID, version uint64) error {
				note(id.ID, fmt.Sprint("commit ", version))
				return nil
			},
			Rollback: func(_ context.Context, id hawser.TxnID) error { note(id.ID, "rollback"); return nil },
		})
		for id, want := range map[string]string{"same": "commit 0", "next": "commit 2"} {
			if _, err := c.Transact(t.Context(), client.Txn{ID: id, Participants: tasks("a"), Timeout: 5 * time.Second}); err != nil {
				t.Fatal(err)
			}
			awaitDone(t, c, id)
			mu.Lock()
			if told[id] != want {
				t.Errorf("%s: was told %q, want %q", id, told[id], want)
			}
			mu.Unlock()
		}
		if _, err := own.Save(t.Context(), []byte("after"), client.ExpectVersion(2)); err != nil {
			t.Error(err)
		}
	})
}

// Claim: looking up a prepared transaction returns its outcome if the ID is from the cluster's
// current generation. For an ID from another generation, the outcome is reported as in doubt.
func TestTxnOf_KnowsItsGeneration(t *testing.T) {
	t.Parallel()
	c := hawsertest.StartCluster(t, 1).Client()
	ids := make(chan hawser.PreparedID, 1)
	attend(t, c, "a", client.Participant{Prepare: func(_ context.Context, req client.TxnRequest) ([]byte, error) {
		ids <- req.Prepared
		return []byte("x"), nil
	}})
	if _, err := c.Transact(t.Context(), client.Txn{ID: "t", Participants: tasks("a")}); err != nil {
		t.Fatal(err)
	}
	id := <-ids
	info, err := c.TxnOf(t.Context(), id)
	if err != nil || info.State != hawser.TxnCommitted || info.Participants[0].Epoch != id.Epoch {
		t.Errorf("%+v %v", info, err)
	}
	id.Txn = "other"
	if _, err := c.TxnOf(t.Context(), id); !errors.Is(err, hawser.ErrNotFound) {
		t.Errorf("one that was never begun: %v", err)
	}
	id.Generation++
	if _, err := c.TxnOf(t.Context(), id); !errors.Is(err, hawser.ErrWrongGeneration) {
		t.Errorf("one of another generation: %v", err)
	}
}

// awaitDone waits until all participants know the outcome of a transaction. After that, the
// transaction is forgotten once its deadline has passed.
func awaitDone(t *testing.T, c *client.Client, id string) {
	t.Helper()
	waitFor(t, id+" is done", func() bool {
		info, err := c.Txn(t.Context(), id)
		return err == nil && info.Done || errors.Is(err, hawser.ErrNotFound)
	})
}

// waitFor polls until ok returns true.
func waitFor(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("not within two minutes: %s", what)
		}
	}
}

// Claim: calls with the same ID, participants and deadline refer to the same transaction, from any
// process, during and after the transaction. A call with a different deadline gets the same
// commit. No transaction begins after its deadline.
func TestTransact_JoinedByIDAndDeadline(t *testing.T) {
	t.Parallel()
	cluster := hawsertest.StartCluster(t, 1)
	c, other := cluster.Client(), dial(t, cluster.Endpoint(0))
	attend(t, c, "a", client.Participant{Prepare: func(ctx context.Context, req client.TxnRequest) ([]byte, error) {
		return append([]byte("made by "), req.ID.ID...), nil
	}})
	now, err := c.Now(t.Context())
	if err != nil || now.IsZero() {
		t.Fatal(now, err)
	}
	txn := client.Txn{ID: "order-4711", Participants: tasks("a"), Deadline: now.Add(3 * time.Second)}
	for _, from := range []*client.Client{c, other, c} {
		if info, err := from.Transact(t.Context(), txn); err != nil || info.Participants[0].Version != aged.Version(1) {
			t.Fatalf("%+v, %v", info, err)
		}
	}
	later := txn
	later.Deadline = now.Add(time.Minute)
	if info, err := other.Transact(t.Context(), later); err != nil || !info.Repeated {
		t.Errorf("with another deadline: %+v, %v", info, err)
	}
	awaitNoTxns(t, c)
	if info, err := other.Transact(t.Context(), txn); err != nil || !info.Repeated {
		t.Errorf("from the log: %+v, %v", info, err)
	}
	late := txn
	late.ID = "order-4712"
	if _, err := other.Transact(t.Context(), late); !errors.Is(err, hawser.ErrRequestExpired) || errors.Is(err, hawser.ErrOutcomeUnknown) {
		t.Errorf("past its deadline: %v", err)
	}
	if cp, err := c.Agent("a").Restore(t.Context()); err != nil || cp.Version.Number != aged.Version(1) || cp.Version.Txn != txn.ID {
		t.Errorf("%+v, %v", cp.Version, err)
	}
}

// Claim: the initiator of a transaction that times out learns that it was aborted, even if its
// record is removed before the initiator checks.
func TestTransact_RunsOutOfTime(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3).Client()
		if _, err := c.Agent("a").Save(t.Context(), []byte("{}")); err != nil {
			t.Fatal(err)
		}
		var group sync.WaitGroup
		defer group.Wait()
		for range 100 {
			group.Go(func() {
				_, err := c.Transact(t.Context(), client.Txn{Participants: tasks("a"), Timeout: 700 * time.Millisecond})
				if !errors.Is(err, hawser.ErrTxnAborted) {
					t.Error(err)
				}
			})
		}
	})
}
