// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawsertest_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
)

// at returns a client that connects only to node i. It is closed when the test ends.
func at(t *testing.T, cluster *hawsertest.Cluster, i int) *client.Client {
	t.Helper()
	c, err := client.Dial(client.Config{Endpoints: []string{cluster.Endpoint(i)}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// newLeader waits until a node other than old is the leader.
func newLeader(cluster *hawsertest.Cluster, old int) {
	cluster.Eventually("another leader", func() error {
		for i := range cluster.Size() {
			if i != old && cluster.Node(i) != nil && cluster.Node(i).Leads() {
				return nil
			}
		}
		return fmt.Errorf("node %d is the only one that leads, if any", old+1)
	})
}

func save(t *testing.T, c *client.Client, state string) {
	t.Helper()
	if _, err := c.Agent("crew/one").Save(t.Context(), []byte(state), client.Overwrite()); err != nil {
		t.Fatalf("save %q: %v", state, err)
	}
}

// Claim: a frozen leader responds to neither clients nor nodes, so another node is elected. After
// Mend, it catches up. A node that is killed while frozen can restart.
func TestCluster_Freeze(t *testing.T) {
	testutil.Long(t)
	cluster := hawsertest.StartCluster(t, 3)
	save(t, cluster.Client(), "before")
	for _, kill := range []bool{false, true} {
		frozen := cluster.FreezeLeader()
		direct := at(t, cluster, frozen)
		newLeader(cluster, frozen)
		want := fmt.Sprintf("while node %d is frozen", frozen+1)
		save(t, cluster.Client(), want)
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		if cp, err := direct.Agent("crew/one").Restore(ctx); err == nil {
			t.Errorf("the frozen node answers %q", cp.State)
		}
		cancel()
		if kill {
			cluster.Kill(frozen)
			cluster.StartNode(frozen)
		}
		cluster.Mend()
		cluster.AwaitReady(frozen)
		if cp, err := direct.Agent("crew/one").Restore(t.Context()); err != nil || string(cp.State) != want {
			t.Errorf("node %d: %q, %v", frozen+1, cp.State, err)
		}
	}
}

// Claim: a leader that is partitioned from all nodes responds to clients but commits no saves, and
// the other nodes continue without it. A leader that is partitioned from only one node keeps
// working.
func TestCluster_CutOff(t *testing.T) {
	testutil.Long(t)
	cluster := hawsertest.StartCluster(t, 3)
	save(t, cluster.Client(), "before")
	cut := cluster.Leader()
	cluster.CutOff(cut, (cut+1)%3)
	save(t, at(t, cluster, cut), "with one other")

	cluster.CutOff(cut)
	newLeader(cluster, cut)
	save(t, at(t, cluster, (cut+1)%3), "without it")
	direct := at(t, cluster, cut)
	cluster.Eventually("the node that is cut off answers clients", func() error {
		cp, err := direct.Agent("crew/one").Restore(t.Context(), client.Stale())
		if err == nil && string(cp.State) != "with one other" {
			err = fmt.Errorf("it has %q", cp.State)
		}
		return err
	})
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if _, err := direct.Agent("crew/one").Save(ctx, []byte("alone"), client.Overwrite()); err == nil {
		t.Error("the node that is cut off takes a save")
	}
	cluster.Mend()
	cluster.AwaitReady(cut)
	save(t, direct, "together")
}
