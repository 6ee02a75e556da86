// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// killer kills the leader once a transaction has a given number of votes, and withholds the
// response to the last vote.
type killer struct {
	cluster *hawsertest.Cluster
	after   int
	// killed is closed once the leader is dead, and node is its index.
	killed chan struct{}
	node   int

	mu    sync.Mutex
	votes int // guarded by mu
}

func (k *killer) kill() {
	k.node = k.cluster.KillLeader()
	close(k.killed)
}

// intercept counts the accepted votes.
func (k *killer) intercept(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	err := invoke(ctx, method, req, reply, cc, opts...)
	if save, ok := req.(*hawserv1.SaveRequest); !ok || save.GetVote() == nil || err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.votes++; k.votes != k.after {
		return nil
	}
	k.kill() //nolint:contextcheck // the kill must not depend on the caller's context
	return status.Error(codes.Unavailable, "the node died before it answered")
}

// Claim: a transaction is decided exactly once, no matter when the leader, which coordinates it,
// dies. No staged state is visible before the decision. Method: kill the leader before the
// transaction begins, after each number of votes, and after the last vote but before its response.
// The remaining votes wait until the leader is dead.
func TestTransact_CoordinatorDies(t *testing.T) {
	testutil.Medium(t)
	for after := range 4 {
		t.Run(fmt.Sprintf("after %d of 3 votes", after), func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				cluster := simtest.StartCluster(t, 3)
				endpoints := []string{cluster.Endpoint(0), cluster.Endpoint(1), cluster.Endpoint(2)}
				k := &killer{cluster: cluster, after: after, killed: make(chan struct{})}
				c, err := simtest.Client(client.Config{Endpoints: endpoints, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(k.intercept)}})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = c.Close() })
				id, calls := fmt.Sprint("t", after), &callLog{}
				names := []string{id + "-a", id + "-b", id + "-c"}
				for i, name := range names {
					if _, err := c.Agent(name).Save(t.Context(), []byte("before")); err != nil {
						t.Fatal(err)
					}
					attend(t, c, name, client.Participant{
						Prepare: func(ctx context.Context, _ client.TxnRequest) ([]byte, error) {
							if i < after {
								return []byte("after"), nil
							}
							select {
							case <-k.killed:
							case <-ctx.Done():
								return nil, ctx.Err()
							}
							unseen(ctx, t, cluster.Client(), names)
							return []byte("after"), nil
						},
						Commit: func(_ context.Context, id hawser.TxnID, _ uint64) error {
							calls.note(id, "%s commits", name)
							return nil
						},
						Rollback: func(_ context.Context, id hawser.TxnID) error { calls.note(id, "%s rolls back", name); return nil },
					})
				}
				if after == 0 {
					k.kill()
				}
				info, err := c.Transact(t.Context(), client.Txn{ID: id, Participants: tasks(names...), Timeout: 30 * time.Second})
				if err != nil {
					t.Fatal(err)
				}
				<-k.killed
				cluster.Restart(k.node)
				for _, name := range names {
					made := 0
					for v, err := range cluster.Client().Agent(name).Versions(t.Context()) {
						if err != nil {
							t.Fatal(err)
						}
						if v.Txn == id && v.Revision == info.Revision {
							made++
						}
					}
					if made != 1 {
						t.Errorf("%s has %d versions of the transaction", name, made)
					}
				}
				for _, name := range names {
					waitFor(t, name+" is told", func() bool { return strings.Contains(calls.of(id), name+" commits") })
				}
				if told := calls.of(id); strings.Contains(told, "rolls back") {
					t.Errorf("somebody was told to undo it: %s", told)
				}
			})
		})
	}
}

// unseen fails the test if a read of one of the named agents returns anything other than its state
// before the transaction.
func unseen(ctx context.Context, t *testing.T, c *client.Client, names []string) {
	t.Helper()
	for _, name := range names {
		cp, err := c.Agent(name).Restore(ctx)
		if err != nil {
			if ctx.Err() == nil {
				t.Errorf("%s: %v", name, err)
			}
			return
		}
		if string(cp.State) != "before" || cp.Version.Number != 1 {
			t.Errorf("%s is seen as %q, version %d, before the decision", name, cp.State, cp.Version.Number)
		}
	}
}
