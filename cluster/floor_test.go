// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/compat"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

func levelOf(t *testing.T, c *hawsertest.Cluster) uint32 {
	t.Helper()
	status, err := c.Client().Cluster().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return status.FeatureLevel
}

// Claim: a new cluster has the newest feature level as soon as it is ready, whatever the hold. Its
// nodes also accept that hold when they restart.
func TestFloor_NewCluster(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3, func(cfg *cluster.Config) { cfg.HoldUpgrade = cluster.HoldUntilFinished })
		if level := levelOf(t, c); level != fsm.MaxLevel {
			t.Fatalf("level %d", level)
		}
		c.Kill(0)
		c.Restart(0)
	})
}

// Claim: a node with the data of a release below the floor refuses a hold. Without it, the node is at the
// floor or above as soon as it is ready.
func TestFloor_OldData(t *testing.T) {
	testutil.Medium(t)
	for _, commit := range []string{"bc06c10a", "8fa9f673", "3e359e39", "0c0f2053", "aa4609b9", "0f5879d2", "0a433c7d", "4852edbd"} {
		t.Run(commit, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				dir := compat.Data(t, commit)
				c := simtest.PrepareCluster(t, 1, func(cfg *cluster.Config) { cfg.DataDir = dir })
				held := c.Config(0)
				held.HoldUpgrade = cluster.HoldUntilFinished
				_, err := cluster.Open(t.Context(), held)
				if refusal, ok := errors.AsType[*halt.Error](err); !ok || refusal.Reason != halt.Directory || !strings.Contains(err.Error(), "without --hold-upgrade") {
					t.Fatalf("with a hold: %v", err)
				}
				c.StartNode(0)
				c.AwaitReady(0)
				if level := levelOf(t, c); level < fsm.MinLevel {
					t.Fatalf("ready at level %d", level)
				}
			})
		})
	}
}
