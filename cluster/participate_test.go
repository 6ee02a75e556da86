// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// callLog records the calls that a participant receives, by transaction.
type callLog struct {
	mu    sync.Mutex
	lines map[string][]string // guarded by mu
}

// note records a call and returns the number of earlier records for the transaction.
func (d *callLog) note(id hawser.TxnID, format string, args ...any) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lines == nil {
		d.lines = map[string][]string{}
	}
	d.lines[id.ID] = append(d.lines[id.ID], fmt.Sprintf(format, args...))
	return len(d.lines[id.ID]) - 1
}

func (d *callLog) of(id string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return strings.Join(d.lines[id], ", ")
}

// page is a log that several goroutines write and read.
type page struct {
	mu  sync.Mutex
	buf bytes.Buffer // guarded by mu
}

func (p *page) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.buf.Write(b)
}

// count returns the number of lines that contain text.
func (p *page) count(text string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := 0
	for line := range strings.Lines(p.buf.String()) {
		if strings.Contains(line, text) {
			n++
		}
	}
	return n
}

// Claim: a participant's callbacks are retried as follows.
//
//   - Prepare is retried until the deadline after any error except a no vote. If the agent's head
//     has changed, the retry gets the new head.
//   - Prepared work is undone before a no vote.
//   - Commit is retried until it succeeds.
//   - A vote that is refused because the disks are full is retried.
//
// Repeated failures are logged at a decreasing rate.
func TestParticipate_TriesUntilTheDeadline(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		var full atomic.Bool
		refuse := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			if save, ok := req.(*hawserv1.SaveRequest); ok && save.GetVote().GetTxn() == "full" && full.CompareAndSwap(false, true) {
				return wire.ToStatus(&hawser.Error{Code: hawser.CodeStorageFull, Msg: "no space"}, wire.Leader{})
			}
			return invoke(ctx, method, req, reply, cc, opts...)
		}
		log := &page{}
		c, err := simtest.Client(client.Config{
			Endpoints: []string{cluster.Endpoint(0)}, Logger: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn})),
			DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(refuse)},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		other := cluster.Client().Agent("a")
		move := func(ctx context.Context) {
			if _, err := other.Save(ctx, []byte("moved")); err != nil {
				t.Error(err)
			}
		}
		if _, err := other.Save(t.Context(), []byte("first")); err != nil {
			t.Fatal(err)
		}
		calls := &callLog{}
		p := client.Participant{
			Prepare: func(ctx context.Context, req client.TxnRequest) ([]byte, error) {
				call := calls.note(req.ID, "prepare on %d", req.Head)
				switch id := req.ID.ID; {
				case id == "errors" && call < 3, id == "never":
					return nil, errors.New("no connection for " + id)
				case id == "moved" && call == 0:
					move(ctx)
				case id == "no" && call == 0:
					move(ctx)
				case id == "no":
					return nil, client.VoteNo("it has changed")
				}
				return []byte(req.ID.ID), nil
			},
			Commit: func(_ context.Context, id hawser.TxnID, version uint64) error {
				if call := calls.note(id, "commit %d", version); id.ID == "commits" && call < 6 {
					return errors.New("the ledger is closed")
				}
				return nil
			},
			Rollback: func(_ context.Context, id hawser.TxnID) error { calls.note(id, "rollback"); return nil },
		}
		ctx, cancel := context.WithCancel(t.Context())
		var group sync.WaitGroup
		group.Go(func() {
			if err := c.Agent("a").Participate(ctx, p); !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		})
		defer group.Wait()
		defer cancel()
		for _, s := range []struct {
			id, want string
			reason   string // the reason for the abort, or empty for a commit
		}{
			{id: "errors", want: "prepare on <v1>, prepare on <v1>, prepare on <v1>, prepare on <v1>, commit <v2>"},
			{id: "moved", want: "prepare on <v2>, prepare on <v3>, commit <v4>"},
			{id: "no", want: "prepare on <v4>, prepare on <v5>, rollback", reason: "it has changed"},
			{id: "full", want: "prepare on <v5>, prepare on <v5>, commit <v6>"},
			{id: "commits", want: "prepare on <v6>, commit <v7>" + strings.Repeat(", commit <v7>", 5)},
		} {
			info, err := c.Transact(t.Context(), client.Txn{ID: s.id, Participants: tasks("a")})
			if s.reason == "" && err != nil || s.reason != "" && (!errors.Is(err, hawser.ErrTxnAborted) || info.Participants[0].Reason != s.reason) {
				t.Fatalf("%s: %+v, %v", s.id, info, err)
			}
			awaitDone(t, c, s.id)
			if got, want := calls.of(s.id), aged.Expand(s.want); got != want {
				t.Errorf("%s: %s, want %s", s.id, got, want)
			}
			if _, err := other.Restore(t.Context()); err != nil { // so that its next save is based on the current head
				t.Fatal(err)
			}
		}
		if _, err := c.Transact(t.Context(), client.Txn{ID: "never", Participants: tasks("a"), Timeout: time.Second}); !errors.Is(err, hawser.ErrTxnAborted) {
			t.Errorf("%v", err)
		}
		waitFor(t, "what may have been prepared is undone", func() bool { return strings.HasSuffix(calls.of("never"), "rollback") })
		if got := calls.of("never"); !strings.HasPrefix(got, aged.Expand("prepare on <v7>, prepare on <v7>, prepare on <v7>")) || strings.Contains(got, "commit") {
			t.Errorf("never: %s", got)
		}
		for text, want := range map[string]int{"no connection for errors": 2, "the ledger is closed": 3} { // 3 failures log 2 warnings, and 5 failures log 3
			if got := log.count(text); got != want {
				t.Errorf("%d warnings of %q, want %d", got, text, want)
			}
		}
	})
}

// Claim: a transaction ID can be reused after its transaction is forgotten, even by the same
// participant.
func TestParticipate_SameIDAgain(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.Start(t)
		a := c.Agent("a")
		if _, err := a.Save(t.Context(), []byte("0")); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var taking sync.WaitGroup
		defer taking.Wait()
		defer cancel()
		var no atomic.Bool
		no.Store(true)
		taking.Go(func() {
			_ = a.Participate(ctx, client.Participant{Prepare: func(context.Context, client.TxnRequest) ([]byte, error) {
				if no.Load() {
					return nil, client.VoteNo("not now")
				}
				return []byte("1"), nil
			}})
		})
		order := client.Txn{ID: "order-42", Timeout: time.Second, Participants: []client.TxnTask{{Agent: "a"}}}
		if _, err := c.Transact(t.Context(), order); !errors.Is(err, hawser.ErrTxnAborted) {
			t.Fatalf("the first one: %v", err)
		}
		no.Store(false)
		for end := time.Now().Add(30 * time.Second); ; time.Sleep(100 * time.Millisecond) {
			_, err := c.Transact(t.Context(), order)
			if err == nil {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("the second one: %v", err)
			}
		}
	})
}
