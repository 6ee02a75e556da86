// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// hears makes the agent record the request of each transaction in its state.
func hears(c *agent.Config[tally]) {
	c.Participant.Prepare = func(_ context.Context, state *tally, req client.TxnRequest) (*tally, error) {
		state.Heard = append(state.Heard, string(req.Payload))
		return state, nil
	}
}

func ask(name, what string) []client.TxnTask {
	return []client.TxnTask{{Agent: name, Payload: []byte(what)}}
}

// dialUntilCut returns a client that loses all connectivity when cut is called, like the client of
// a dead or paused process.
func dialUntilCut(t *testing.T, cluster *hawsertest.Cluster) (c *client.Client, cut func()) {
	t.Helper()
	var mu sync.Mutex
	var conns []net.Conn
	isCut := false
	c, err := simtest.Client(client.Config{
		Endpoints: []string{cluster.Endpoint(0)},
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := simtest.DialContext(ctx, "tcp", address)
			if err != nil {
				return nil, err
			}
			mu.Lock()
			defer mu.Unlock()
			if isCut {
				return nil, errors.Join(errors.New("cut off"), conn.Close())
			}
			conns = append(conns, conn)
			return conn, nil
		})},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c, func() {
		mu.Lock()
		defer mu.Unlock()
		isCut = true
		for _, conn := range conns {
			_ = conn.Close()
		}
	}
}

// order describes the order of events when a transaction arrives while a step is waiting.
type order struct {
	decision string // commit, abort or deadline
	// late makes the step's call return after the transaction's decision. Otherwise the call
	// returns between the vote and the decision.
	late bool
	// crash selects when the owner loses its connection: before its vote, between the vote and the
	// decision, or never ("").
	crash string
}

// Claim: a transaction that reaches a waiting step changes the state, and the step resumes with the
// result. No change is lost, in any order of the vote, the end of the call, the decision, the
// deadline and the loss of the owner.
func TestTurn_WaitInEveryOrder(t *testing.T) {
	for _, decision := range []string{"commit", "abort", "deadline"} {
		for _, late := range []bool{false, true} {
			for _, crash := range []string{"", "before the vote", "after the vote"} {
				o := order{decision, late, crash}
				t.Run(strings.ReplaceAll(fmt.Sprintf("%s late=%t crash=%s", decision, late, crash), " ", "_"), func(t *testing.T) {
					simtest.Run(t, o.try)
				})
			}
		}
	}
}

func (o order) try(t *testing.T) {
	t.Helper()
	const name = "a"
	cluster := simtest.StartCluster(t, 1, simtest.InMemory)
	judge := cluster.Client()
	calls, over := make(chan struct{}, 9), make(chan struct{})
	var resumed atomic.Int64
	step := func(ctx context.Context, turn *agent.Turn[tally]) error {
		state := turn.State // remember the pointer, as a step may do
		if state.N == 2 {
			_, err := turn.Message(ctx) // the step has no work left
			return err
		}
		state.N = 1
		err := turn.Wait(ctx, func(ctx context.Context) error {
			calls <- struct{}{}
			select {
			case <-over:
			case <-ctx.Done():
			}
			return context.Cause(ctx)
		})
		if err != nil {
			return err
		}
		resumed.Add(1)
		state.N = 2
		return nil
	}
	first, cut := dialUntilCut(t, cluster)
	cfg, _ := config(name, hears, func(c *agent.Config[tally]) {
		if c.TTL = time.Second; o.crash == "" {
			c.TTL = time.Minute
		}
	})
	doomed := cfg
	if o.crash == "before the vote" {
		doomed.Participant.Prepare = func(ctx context.Context, _ *tally, _ client.TxnRequest) (*tally, error) {
			cut()
			<-ctx.Done()
			return nil, ctx.Err()
		}
	}
	start(t, first, doomed, step)
	<-calls
	cfg.TTL = time.Minute
	start(t, dial(t, cluster), cfg, step)

	hasVoted := false
	decide := func(ctx context.Context, info hawser.TxnInfo) error {
		hasVoted = true
		isDecided := func() bool {
			now, err := judge.Txn(context.WithoutCancel(ctx), info.ID.ID)
			return errors.Is(err, hawser.ErrNotFound) || err == nil && now.State.Decided()
		}
		if o.crash == "after the vote" {
			cut()
			<-calls // wait until the next owner repeats the call
		}
		if !o.late {
			close(over)
			if time.Sleep(50 * time.Millisecond); o.crash == "" && resumed.Load() > 0 && !isDecided() {
				t.Error("the step goes on between vote and decision")
			}
		}
		switch o.decision {
		case "abort":
			return errors.New("no need")
		case "deadline":
			eventually(t, "the deadline passes", isDecided)
		}
		return nil
	}
	timeout := time.Minute
	if o.decision == "deadline" {
		timeout = 3 * time.Second
	}
	_, err := judge.Transact(t.Context(), client.Txn{Participants: ask(name, "paid"), Timeout: timeout, Decide: decide})
	if !hasVoted {
		t.Fatalf("no vote: %v", err)
	}
	if want := o.decision == "commit"; (err == nil) != want || err != nil && !errors.Is(err, hawser.ErrTxnAborted) {
		t.Fatal(err)
	}
	if o.late {
		close(over)
	}
	eventually(t, "both are done", func() bool {
		state, err := client.RestoreJSON[tally](t.Context(), judge.Agent(name))
		return err == nil && state.N == 2 && (len(state.Heard) == 1) == (o.decision == "commit")
	})
	for v, err := range judge.Agent(name).Versions(t.Context()) {
		if err != nil || v.Txn != "" && o.decision != "commit" {
			t.Errorf("version %d of transaction %q, %v", v.Number, v.Txn, err)
		}
	}
}

// Claim: a transaction that changes the state while a step waits for its next message saves none of
// the step's changes. The next owner receives the step's earlier messages again.
func TestTurn_MessageBeforeTransaction(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		judge := cluster.Client()
		if _, err := client.SaveJSON(t.Context(), judge.Agent("a"), tally{}); err != nil {
			t.Fatal(err)
		}
		var taken atomic.Value
		step := func(ctx context.Context, turn *agent.Turn[tally]) error {
			for range 3 {
				m, err := turn.Message(ctx)
				if err != nil {
					return err
				}
				turn.State.Heard = append(turn.State.Heard, string(m.Payload))
				taken.Store(string(m.Payload))
			}
			return nil
		}
		first, cut := dialUntilCut(t, cluster)
		cfg, _ := config("a", hears)
		start(t, first, cfg, step)
		for i, c := range []struct{ message, txn string }{{"one", "two"}, {"three", "four"}} {
			if i == 1 {
				cut()
				start(t, dial(t, cluster), cfg, step)
			}
			if _, err := judge.Send(t.Context(), "a", []byte(c.message)); err != nil {
				t.Fatal(err)
			}
			eventually(t, c.message+" is taken", func() bool { return taken.Load() == c.message })
			if _, err := judge.Transact(t.Context(), client.Txn{Participants: ask("a", c.txn), Timeout: time.Minute}); err != nil {
				t.Fatal(err)
			}
		}
		if state, _ := head(t, judge, "a"); !slices.Equal(state.Heard, []string{"two", "four"}) {
			t.Errorf("heard %q in the middle of the step", state.Heard)
		}
		if _, err := judge.Send(t.Context(), "a", []byte("five")); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the step is saved", func() bool {
			state, _ := head(t, judge, "a")
			return len(state.Heard) > 2
		})
		if state, _ := head(t, judge, "a"); !slices.Equal(slices.Sorted(slices.Values(state.Heard)), []string{"five", "four", "one", "three", "two"}) {
			t.Errorf("heard %q", state.Heard)
		}
	})
}

// Claim: a transaction that times out waiting for a step is aborted with that reason. The function
// passed to Wait can neither save nor wait for messages.
func TestTurn_TransactionTimesOut(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		cfg, _ := config("a", hears, func(c *agent.Config[tally]) { c.TTL = time.Minute })
		works, over, refused := make(chan struct{}), make(chan struct{}), make(chan error, 3)
		start(t, c, cfg, func(ctx context.Context, turn *agent.Turn[tally]) error {
			if turn.State.N++; turn.State.N > 1 {
				_, err := turn.Message(ctx)
				return err
			}
			turn.Progress(time.Hour)
			close(works)
			<-over
			return turn.Wait(ctx, func(ctx context.Context) error {
				_, err := turn.Save(ctx)
				refused <- err
				_, err = turn.Message(ctx)
				refused <- err
				refused <- turn.Wait(ctx, func(context.Context) error { return nil })
				return nil
			})
		})
		<-works
		_, err := c.Transact(t.Context(), client.Txn{Participants: ask("a", "paid"), Timeout: 2 * time.Second})
		if !errors.Is(err, hawser.ErrTxnAborted) || !strings.Contains(err.Error(), `"a" voted no: it is in the middle of a step`) || !strings.Contains(err.Error(), "59m") {
			t.Errorf("the transaction: %v", err)
		}
		close(over)
		for range 3 {
			if err := <-refused; !errors.Is(err, hawser.ErrInvalid) {
				t.Errorf("within Wait: %v", err)
			}
		}
		eventually(t, "the step is saved", func() bool {
			state, err := client.RestoreJSON[tally](t.Context(), c.Agent("a"))
			return err == nil && state.N == 1
		})
	})
}
