// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// One voter is down while another voter is replaced. Then the leader fails and the first voter
// returns. The returning voter and the new voter have never heard of each other, but they form the
// majority and must elect a leader. They must also do so if both were down and do not know which
// entries are committed.
func TestCluster_ElectsWithAVoterThatMissedAReplacement(t *testing.T) {
	testutil.Long(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3, hawsertest.WithConfig(func(cfg *cluster.Config) { cfg.Tuning.Stabilise = 10 * time.Minute }))
		leader := c.Leader()
		away, replaced := (leader+1)%3, (leader+2)%3
		c.Kill(away)
		added := c.Join()
		c.Eventually("the new node votes", func() error { return c.Client().Cluster().Promote(t.Context(), "n4") })
		c.Eventually("a voter is removed", func() error {
			return c.Client().Cluster().Remove(t.Context(), c.Node(replaced).ID(), false)
		})
		<-c.Node(replaced).Done()
		a := c.Client().Agent("a")
		save := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			_, err := a.Save(ctx, []byte("x"))
			return err
		}
		c.Eventually("a save", save)
		if leader = c.Leader(); leader == added {
			c.Eventually("an old voter leads", func() error { return c.Client().Cluster().TransferLeadership(t.Context(), "") })
			leader = c.Leader()
		}
		c.Kill(leader)
		c.Kill(added)
		c.StartNode(added)
		c.StartNode(away)
		c.Eventually("a save with two of three voters", save)
	})
}
