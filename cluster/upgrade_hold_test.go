// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/compat"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a cluster with the data of the previous release keeps its feature level while the upgrade is
// held. The hold ends when the operator finishes the upgrade or when the hold expires. A new
// cluster is never held.
func TestNode_HoldsAnUpgrade(t *testing.T) {
	testutil.Medium(t)
	start := func(t *testing.T, commit string, hold time.Duration) *hawsertest.Cluster {
		t.Helper()
		return simtest.StartCluster(t, 1, func(cfg *cluster.Config) {
			if cfg.HoldUpgrade = hold; commit != "" {
				cfg.DataDir = compat.Data(t, commit)
			}
		})
	}
	await := func(t *testing.T, c *hawsertest.Cluster, isHeld bool) {
		t.Helper()
		c.Eventually(fmt.Sprint("the upgrade is held: ", isHeld), func() error {
			status, err := c.Client().Cluster().Status(t.Context())
			isTold := slices.ContainsFunc(status.Conditions, func(held client.Condition) bool { return held.Name == "upgrade-held" })
			if err != nil || isHeld && !isTold || (status.FeatureLevel < fsm.MaxLevel) != isHeld {
				return fmt.Errorf("level %d, %v: %w", status.FeatureLevel, status.Conditions, err)
			}
			return nil
		})
	}
	t.Run("by command", func(t *testing.T) {
		simtest.Run(t, func(t *testing.T) {
			c := start(t, compat.Previous(t), cluster.HoldUntilFinished)
			await(t, c, true)
			time.Sleep(1500 * time.Millisecond) // if the upgrade were not held, the feature level would rise within a second
			await(t, c, true)
			for range 2 {
				if level, err := c.Client().Cluster().FinishUpgrade(t.Context()); err != nil || level != fsm.MaxLevel {
					t.Fatalf("level %d: %v", level, err)
				}
			}
			await(t, c, false)
		})
	})
	t.Run("by time", func(t *testing.T) {
		simtest.Run(t, func(t *testing.T) {
			await(t, start(t, compat.Previous(t), time.Second), false)
		})
	})
	t.Run("new cluster", func(t *testing.T) {
		simtest.Run(t, func(t *testing.T) {
			await(t, start(t, "", cluster.HoldUntilFinished), false)
		})
	})
}

// Claim: while an upgrade is held, a node refuses a save with step commits for good. It does not leave that
// to the leader, which may run the previous release and drop them.
func TestNode_HoldRefusesStepCommits(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		agent := simtest.StartCluster(t, 1, func(cfg *cluster.Config) {
			cfg.DataDir, cfg.HoldUpgrade = compat.Data(t, compat.Previous(t)), cluster.HoldUntilFinished
		}).Client().Agent("restored")
		noEffects := func(func(client.ArchivedEffect, error) bool) {}
		restored, err := agent.RestoreJournal(t.Context(), client.ArchivedJournal{Effects: noEffects, StepCommits: [][]byte{{1}}})
		if err != nil {
			t.Fatal(err)
		}
		_, err = agent.Save(t.Context(), []byte("state"), restored)
		if !errors.Is(err, hawser.ErrUnimplemented) || hawser.ReasonOf(err) != hawser.ReasonFeatureLevel {
			t.Fatalf("got %v", err)
		}
	})
}
