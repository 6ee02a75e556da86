// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// readHistory returns the cluster's history as c sees it, both as values and as text.
func readHistory(t *testing.T, c *client.Client) (moments []client.Moment, text string, err error) {
	t.Helper()
	for m, err := range c.Cluster().History(t.Context(), client.HistoryQuery{}) {
		if err != nil {
			return nil, "", err
		}
		moments = append(moments, m)
		text += "\n" + m.Text
	}
	return moments, text, nil
}

// Claim: the cluster history includes events that a node observed before the cluster was
// bootstrapped. Method: run the first node alone until it has tried, and failed, to record its own
// start.
func TestHistory_BeforeBootstrap(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		var log written
		c := simtest.PrepareCluster(t, 2, hawsertest.WithConfig(func(cfg *cluster.Config) {
			cfg.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		}))
		c.StartNode(0)
		first := c.Node(0).ID()
		c.Eventually("the first node has tried", func() error {
			if !strings.Contains(log.String(), "failed to record events in the cluster history") {
				return errors.New("it has not")
			}
			return nil
		})
		c.StartNode(1)
		c.Eventually("the history has its start", func() error {
			moments, text, err := readHistory(t, c.Client())
			if err == nil && !slices.ContainsFunc(moments, func(m client.Moment) bool { return m.Kind == hawser.MomentNodeStarted && m.Node == first }) {
				err = fmt.Errorf("it is missing:%s", text)
			}
			return err
		})
	})
}

// Claim: after the leader is killed, the cluster history at any node shows the new leader with the
// reason for the election, the node that came back, and the agent that lost its owner. A caller
// sees all events about nodes, but only the events of agents that it may read.
func TestHistory_AfterAKilledLeader(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		admin := as(t, c, 0, guarded(t, c))
		own, err := admin.Agent("crew/a").Claim(t.Context(), client.TTL(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := own.Save(t.Context(), []byte("x")); err != nil {
			t.Fatal(err)
		}
		if err := admin.Agent("crew/a").Unclaim(t.Context(), "it is stuck"); err != nil {
			t.Fatal(err)
		}
		if _, err := own.Save(t.Context(), []byte("y")); err == nil {
			t.Fatal("somebody who was deposed has saved")
		}
		readers := map[string]string{}
		for who, prefix := range map[string]string{"crew": "crew", "others": "other"} {
			readers[who] = identity(t, admin, client.AccessRule{Identity: who, Role: "read", Namespace: "default", Prefix: prefix})
		}
		ids := []string{c.Node(0).ID(), c.Node(1).ID(), c.Node(2).ID()}
		killed := c.KillLeader()
		before := ids[killed]
		c.Restart(killed)
		for i := range 3 {
			reader := as(t, c, i, readers["crew"])
			c.Eventually(fmt.Sprintf("node %d tells what happened", i), func() error {
				moments, text, err := readHistory(t, reader)
				if err != nil {
					return err
				}
				for what, is := range map[string]func(client.Moment) bool{
					"an election": func(m client.Moment) bool {
						return m.Kind == hawser.MomentLeaderElected && m.Other == before && m.Number > 0
					},
					"a start": func(m client.Moment) bool { return m.Kind == hawser.MomentNodeStarted && m.Node == before },
					"a lost agent": func(m client.Moment) bool {
						return m.Kind == hawser.MomentClaimLost && m.Agent.Name == "crew/a" && strings.Contains(m.Text, "it is stuck")
					},
					"a refused save": func(m client.Moment) bool { return m.Kind == hawser.MomentWriteRefused && m.Agent.Name == "crew/a" },
				} {
					if !slices.ContainsFunc(moments, is) {
						return fmt.Errorf("%s is missing:%s", what, text)
					}
				}
				return nil
			})
		}
		if _, text, err := readHistory(t, as(t, c, 0, readers["others"])); err != nil || !strings.Contains(text, " became the leader") || strings.Contains(text, "crew/a") {
			t.Errorf("somebody who may not read crew/a hears:%s, %v", text, err)
		}
	})
}
