// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/recovery"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil"
)

// recoverFrom bootstraps a new cluster from the directory of node i, at the same path.
func recoverFrom(t *testing.T, c *hawsertest.Cluster, i int) {
	t.Helper()
	dir := c.Config(i).DataDir
	found, err := recovery.Compare(t.Context(), disk.OS, []string{dir}, "", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, err = found.Bootstrap(dir+".new", c.Config(i).Name)
	if err := errors.Join(err, found.Close(), os.Rename(dir, dir+".lost"), os.Rename(dir+".new", dir)); err != nil {
		t.Fatal(err)
	}
}

// newKey returns the idempotency key of an effect that no journal contains.
func newKey(t *testing.T, conn *client.Client) string {
	t.Helper()
	shop := conn.Agent("shop")
	_, saveErr := shop.Save(t.Context(), []byte("open"))
	e, _, beginErr := shop.BeginEffect(t.Context(), "pay", hawser.OnUnknownRetry)
	if err := errors.Join(saveErr, beginErr, shop.Delete(t.Context())); err != nil {
		t.Fatal(err)
	}
	return e.Key
}

// Claim: after the loss of two of three nodes, recovery restores versions, messages, effects, cuts,
// claims, idempotency keys and open transactions, and clients resume on their own. The lost nodes are rejected when
// they return together, although they are a majority of the old cluster. Once their directories are
// empty, they replace the missing voters.
func TestRecover_EverythingButTheLostNodes(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := hawsertest.StartCluster(t, 3, hawsertest.WithConfig(func(cfg *cluster.Config) { cfg.Tuning.Stabilise = time.Second }))
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	planner := c.Client().Agent("planner")
	save := func(state string) {
		t.Helper()
		if _, err := planner.Save(ctx, []byte(state)); err != nil {
			t.Fatal(err)
		}
	}
	save("first")
	_, sendErr := c.Client().Send(ctx, "planner", []byte("a task"))
	_, _, effectErr := planner.BeginEffect(ctx, "pay", hawser.OnUnknownAsk)
	key := newKey(t, c.Client())
	_, cutErr := c.Client().Cut(ctx, "monday", client.CutAgents("planner"))
	save("second")
	owned, err := c.Client().As("", "owner")
	if err != nil {
		t.Fatal(err)
	}
	_, ownedErr := owned.Agent("owned").Save(ctx, []byte("mine"))
	claim, claimErr := owned.Agent("owned").Claim(ctx, client.TTL(time.Second))
	if err := errors.Join(sendErr, effectErr, cutErr, ownedErr, claimErr); err != nil {
		t.Fatal(err)
	}
	transacting, stop := context.WithCancel(ctx)
	over := make(chan struct{})
	go func() {
		defer close(over)
		_, _ = c.Client().Transact(transacting, client.Txn{ID: "open", Participants: []client.TxnTask{{Agent: "planner"}}, Timeout: hawser.MaxTxnTimeout}) // no participant votes
	}()
	c.Eventually("the transaction is open", func() error { _, err := c.Client().Txn(ctx, "open"); return err })
	stop()
	<-over

	for i := range 3 {
		c.Kill(i)
	}
	recoverFrom(t, c, 0)
	c.Restart(0)

	cp, err := planner.Restore(ctx)
	if err != nil || string(cp.State) != "second" || len(cp.Messages) != 1 || string(cp.Messages[0].Payload) != "a task" {
		t.Errorf("%q, %d messages: %v", cp.State, len(cp.Messages), err)
	}
	if e, err := planner.ShowEffect(ctx, "pay"); err != nil || e.Policy != hawser.OnUnknownAsk {
		t.Errorf("the effect: %+v, %v", e, err)
	}
	if got := newKey(t, c.Client()); got != key {
		t.Errorf("idempotency key %s, want %s", got, key)
	}
	if _, err := c.Client().ShowCut(ctx, "monday"); err != nil {
		t.Errorf("the cut: %v", err)
	}
	if txn, err := c.Client().Txn(ctx, "open"); err != nil || txn.State != hawser.TxnPending {
		t.Errorf("the transaction: %+v, %v", txn, err)
	}
	if _, err := c.Client().AbortTxn(ctx, "open", "after the recovery"); err != nil {
		t.Errorf("end the transaction: %v", err)
	}
	save("third")
	again, err := owned.Agent("owned").Claim(ctx)
	if err != nil || again.Fence().Token <= claim.Fence().Token {
		t.Errorf("claimed again: %v", err)
	}

	c.StartNode(1)
	c.StartNode(2)
	for i := 1; i < 3; i++ {
		select {
		case <-c.Node(i).Done():
		case <-ctx.Done():
			t.Fatalf("node %d goes on with the old cluster", i+1)
		}
		if stopped, ok := errors.AsType[*halt.Error](c.Node(i).Err()); !ok || stopped.Reason != halt.Superseded {
			t.Errorf("node %d stopped with %v", i+1, c.Node(i).Err())
		}
		c.Kill(i)
	}
	for i := 1; i < 3; i++ {
		c.Wipe(i)
		c.Configure(i, func(cfg *cluster.Config) { cfg.BootstrapExpect = 0 })
		c.Restart(i)
	}
	c.Eventually("three nodes vote", func() error {
		members, err := c.Client().Cluster().Members(ctx)
		voters := 0
		for _, m := range members {
			if m.Role != client.RoleStandby {
				voters++
			}
		}
		if err != nil || voters != 3 {
			return fmt.Errorf("%+v, %w", members, err)
		}
		return nil
	})
	c.Kill(0)
	save("fourth")
}
