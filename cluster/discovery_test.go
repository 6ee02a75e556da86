// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/proc/freeport"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// addresses returns n free loopback addresses.
func addresses(t *testing.T, n int) []string {
	t.Helper()
	ports, err := freeport.Take(n)
	if err != nil {
		t.Fatal(err)
	}
	addrs := make([]string, n)
	for i, port := range ports {
		addrs[i] = fmt.Sprintf("127.0.0.1:%d", port)
	}
	return addrs
}

// move gives the stopped node i a new peer address and new --join addresses.
func move(t *testing.T, c *hawsertest.Cluster, i int, peer string, peers []string) {
	t.Helper()
	others := addresses(t, 2)
	c.Configure(i, func(cfg *cluster.Config) {
		cfg.PeerAddr, cfg.ClientAddr, cfg.GossipAddr, cfg.Join = peer, others[0], others[1], peers
	})
}

// wantKept checks that the cluster works and still has the earlier saves.
func wantKept(t *testing.T, c *hawsertest.Cluster) {
	t.Helper()
	for i := range c.Size() {
		c.AwaitReady(i)
	}
	var endpoints []string
	for i := range c.Size() {
		endpoints = append(endpoints, c.Endpoint(i))
	}
	a := dial(t, endpoints...).Agent("a")
	if cp, err := a.Restore(t.Context()); err != nil || string(cp.State) != "kept" {
		t.Fatalf("restored %q, %v", cp.State, err)
	}
	if _, err := a.Save(t.Context(), []byte("kept")); err != nil {
		t.Fatal(err)
	}
}

// Nodes that all restart at other addresses find each other through --join, whether the addresses
// are new or swapped.
func TestCluster_AllAddressesChange(t *testing.T) {
	testutil.Long(t)
	for name, next := range map[string]func(old, free []string) []string{
		"new":     func(_, free []string) []string { return free },
		"rotated": func(old, _ []string) []string { return append(slices.Clone(old[1:]), old[0]) },
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				c := simtest.StartCluster(t, 3)
				if _, err := c.Client().Agent("a").Save(t.Context(), []byte("kept")); err != nil {
					t.Fatal(err)
				}
				var old []string
				for i := range 3 {
					old = append(old, c.Config(i).PeerAddr)
					c.Stop(i)
				}
				peers := next(old, addresses(t, len(old)))
				for i := range 3 {
					move(t, c, i, peers[i], peers)
				}
				for i := range 3 {
					c.StartNode(i)
				}
				wantKept(t, c)
			})
		})
	}
}

// A member that moves needs no new --join addresses, because it knows where the others are.
func TestCluster_MemberMovesWithItsOldJoinAddresses(t *testing.T) {
	testutil.Long(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		if _, err := c.Client().Agent("a").Save(t.Context(), []byte("kept")); err != nil {
			t.Fatal(err)
		}
		c.Stop(1)
		move(t, c, 1, addresses(t, 1)[0], c.Config(1).Join) // the node now knows four addresses, although --bootstrap-expect is 3
		c.StartNode(1)
		wantKept(t, c)
	})
}

// Nodes move one after another while a client writes, and a node that was down meanwhile finds them
// again. A node of another cluster with the same secret then takes over an old address. Neither
// cluster accepts a node of the other cluster as a member.
func TestCluster_AddressesChangeWhileItWorks(t *testing.T) {
	testutil.Long(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		if _, err := c.Client().Agent("a").Save(t.Context(), []byte("kept")); err != nil {
			t.Fatal(err)
		}
		old := []string{c.Config(0).PeerAddr, c.Config(1).PeerAddr, c.Config(2).PeerAddr}
		peers := append(addresses(t, 2), old[2])
		for i := range 2 {
			c.Stop(i)
			move(t, c, i, peers[i], peers)
			c.Restart(i)
		}
		c.Stop(2)
		stranger := simtest.PrepareCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
			cfg.SecretFile, cfg.PeerAddr, cfg.Join = c.Config(0).SecretFile, old[0], nil
		}))
		stranger.StartNode(0)
		stranger.AwaitReady(0)
		for i := range 2 {
			c.Stop(i)
		}
		peers = append(addresses(t, 2), old[2])
		for i := range 3 {
			// --join still lists the address that now belongs to the other cluster.
			move(t, c, i, peers[i], append(slices.Clone(peers), old[0]))
			c.Configure(i, func(cfg *cluster.Config) { cfg.BootstrapExpect = 0 })
			c.StartNode(i)
		}
		wantKept(t, c)
		for _, one := range []struct {
			c    *client.Client
			want int
		}{{dial(t, c.Endpoint(0)), 3}, {stranger.Client(), 1}} {
			if members, err := one.c.Cluster().Members(t.Context()); err != nil || len(members) != one.want {
				t.Errorf("%d members, %v; want %d", len(members), err, one.want)
			}
		}
	})
}
