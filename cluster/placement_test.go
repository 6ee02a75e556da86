// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"cmp"
	"errors"
	"fmt"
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

// startZones starts three voters and further standbys, in the given zones. A node in "far" never votes.
func startZones(t *testing.T, zones ...string) *hawsertest.Cluster {
	t.Helper()
	c := simtest.PrepareCluster(t, 3, simtest.InMemory, func(cfg *cluster.Config) { cfg.Tuning.Stabilise = 2 * time.Second })
	for i := range 3 {
		c.Configure(i, func(cfg *cluster.Config) { cfg.Zone = zones[i] })
		c.StartNode(i)
	}
	first := c.Config(0)
	for _, zone := range zones[3:] { // Join copies the settings of the first node
		c.Configure(0, func(cfg *cluster.Config) { cfg.Zone, cfg.NeverVote = zone, zone == "far" })
		c.Join()
	}
	c.Configure(0, func(cfg *cluster.Config) { *cfg = first })
	return c
}

func awaitVoterZones(t *testing.T, c *hawsertest.Cluster, want string) {
	t.Helper()
	c.Eventually("the voters are in the zones "+want, func() error {
		members, err := c.Client().Cluster().Members(t.Context())
		var zones []string
		for _, m := range members {
			if m.Role == client.RoleVoter {
				zones = append(zones, cmp.Or(m.Zone, "?")) // gossip may not have reported the zone yet
			}
		}
		if slices.Sort(zones); strings.Join(zones, "") != want {
			return errors.Join(err, fmt.Errorf("got %q", zones))
		}
		return nil
	})
}

// Claim: after a slow reboot, the cluster returns to one voter per zone, and survives the loss of a zone.
func TestZones_VotersReturnAfterASlowReboot(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := startZones(t, "a", "b", "c", "a", "far")
		c.Kill(2)
		awaitVoterZones(t, c, "aab")
		c.Restart(2)
		awaitVoterZones(t, c, "abc")
		time.Sleep(time.Second) // until the change is committed
		c.Kill(0)
		c.Kill(3)
		saveEach(t, c.Client(), "agent")
	})
}

// Claim: a group is promoted only if all its nodes can vote, and the history has every change, however
// quickly the next one follows.
func TestZones_PromoteAll(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := startZones(t, "a", "b", "c", "a", "b", "far")
		admin := c.Client().Cluster()
		fourth, fifth, far := c.Node(3).ID(), c.Node(4).ID(), c.Node(5).ID()
		for _, err := range []error{admin.Promote(t.Context(), far), admin.PromoteAll(t.Context(), fourth, far)} {
			if !errors.Is(err, hawser.ErrRefused) {
				t.Errorf("promote a node with --never-vote: got %v, want a refusal", err)
			}
		}
		c.Kill(4)
		time.Sleep(4 * time.Second)
		promoted := make(chan error)
		go func() { promoted <- admin.PromoteAll(t.Context(), fourth, fifth) }()
		time.Sleep(4 * time.Second)
		c.Restart(4)
		if err := errors.Join(<-promoted, admin.Remove(t.Context(), fourth, false)); err != nil {
			t.Fatal(err)
		}
		moments, text, err := readHistory(t, c.Client())
		var got []hawser.MomentKind
		for _, m := range moments {
			if (m.Node == fourth && m.Kind != hawser.MomentNodeStarted) || m.Kind == hawser.MomentNodeDemoted {
				got = append(got, m.Kind)
			}
		}
		if want := []hawser.MomentKind{hawser.MomentNodeJoined, hawser.MomentNodePromoted, hawser.MomentNodeRemoved}; !slices.Equal(got, want) {
			t.Errorf("got the events %v, %v, want %v:%s", got, err, want, text)
		}
	})
}

// Claim: five voters remain after a slow move of a node, although --voters is 3 and the leader changes.
func TestZones_MoveKeepsFiveVoters(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := startZones(t, "a", "b", "c", "a", "b", "a")
		admin := c.Client().Cluster()
		if err := admin.PromoteAll(t.Context(), c.Node(3).ID(), c.Node(4).ID(), c.Node(5).ID()); err != nil {
			t.Fatal(err)
		}
		awaitVoterZones(t, c, "aabbc")
		time.Sleep(time.Second) // until the change is committed
		if err := admin.Remove(t.Context(), c.Node(3).ID(), false); err != nil {
			t.Fatal(err)
		}
		c.Kill(3)
		if err := admin.TransferLeadership(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(6 * time.Second)
		awaitVoterZones(t, c, "aabbc")
	})
}

// Claim: the place of a removed fifth voter stays vacant for a new node, although all nodes restart.
func TestZones_RestartKeepsFiveVoters(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := startZones(t, "a", "b", "c", "b", "a")
		admin := c.Client().Cluster()
		if err := admin.PromoteAll(t.Context(), c.Node(3).ID(), c.Node(4).ID()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second) // until all nodes have counted five voters
		if err := admin.Remove(t.Context(), c.Node(4).ID(), false); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		for i := range 5 {
			c.Kill(i)
		}
		for i := range 4 {
			c.StartNode(i)
		}
		time.Sleep(10 * time.Second)
		c.Join()
		awaitVoterZones(t, c, "aabbc")
	})
}

func TestZones_InvalidSettings(t *testing.T) {
	err := cluster.Config{DataDir: "d", Name: "n1", BootstrapExpect: 1, NeverVote: true, Zone: "a b"}.Validate()
	for _, want := range []string{"--never-vote and --bootstrap-expect", `zone "a b"`} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want an error about %s", err, want)
		}
	}
}
