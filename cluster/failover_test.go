// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a successor accepts writes soon after the leader fails. Raft's own election timeout is a minute
// here, so the nodes must detect the failure themselves.
func TestCluster_FailsOverQuickly(t *testing.T) {
	testutil.Medium(t)
	for name, tt := range map[string]struct {
		fail  func(c *hawsertest.Cluster, leader int)
		limit time.Duration
	}{
		"killed":  {(*hawsertest.Cluster).Kill, 300 * time.Millisecond},
		"frozen":  {(*hawsertest.Cluster).Freeze, 2500 * time.Millisecond},
		"stopped": {(*hawsertest.Cluster).Stop, 100 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				c := simtest.StartCluster(t, 3, simtest.InMemory, func(cfg *cluster.Config) {
					cfg.Tuning.Raft = consensus.Timeouts{Heartbeat: time.Minute}
				})
				leader := c.Leader()
				time.Sleep(time.Second)
				elected := make(chan time.Duration)
				successors := []*cluster.Node{c.Node((leader + 1) % 3), c.Node((leader + 2) % 3)}
				go func() { elected <- timeToLead(successors, 2*tt.limit) }()
				tt.fail(c, leader)
				took := <-elected
				t.Logf("a successor leads after %v", took)
				if took > tt.limit {
					t.Errorf("no successor leads within %v", tt.limit)
				}
			})
		})
	}
}

// timeToLead returns the time until one of the nodes is a leader that accepts writes, or timeout.
func timeToLead(nodes []*cluster.Node, timeout time.Duration) time.Duration {
	began := time.Now()
	for !slices.ContainsFunc(nodes, (*cluster.Node).Leads) && time.Since(began) < timeout {
		time.Sleep(5 * time.Millisecond)
	}
	return time.Since(began)
}
