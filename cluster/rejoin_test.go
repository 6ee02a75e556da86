// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// staleDNS resolves every name to an unused loopback address until isFresh is set.
type staleDNS struct{ isFresh atomic.Bool }

func (d *staleDNS) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	if d.isFresh.Load() {
		return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
	}
	return []netip.Addr{netip.MustParseAddr("127.0.0.9")}, nil
}

// A node that starts while DNS has a stale record announces its own address once the record changes.
func TestGossip_FollowsDNS(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	c, dns := hawsertest.StartCluster(t, 3), &staleDNS{}
	c.Stop(2)
	c.Configure(2, func(cfg *cluster.Config) {
		_, port, _ := net.SplitHostPort(cfg.GossipAddr)
		cfg.AdvertiseHost, cfg.GossipAddr, cfg.Tuning.Resolver = "localhost", "0.0.0.0:"+port, dns
	})
	c.Restart(2)
	for _, host := range []string{"127.0.0.9:", "127.0.0.1:"} {
		c.Eventually("gossip lists the node at "+host, func() error {
			members, err := c.Client().Cluster().Members(t.Context())
			if !slices.ContainsFunc(members, func(m client.Member) bool {
				return m.Name == "n3" && m.Liveness == client.LivenessAlive && strings.HasPrefix(m.GossipAddress, host)
			}) {
				return errors.Join(fmt.Errorf("members %+v", members), err)
			}
			return nil
		})
		dns.isFresh.Store(true)
	}
}

// unresolved is a network on which no host name can be dialed.
type unresolved struct{}

func (unresolved) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if strings.HasPrefix(address, "localhost:") {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

func (unresolved) Delivers(string) bool                 { return true }
func (unresolved) Listener(l net.Listener) net.Listener { return l }

// A follower serves calls while the DNS has a stale record of the leader, as after a quick restart
// of the leader's container. Method: a follower that cannot dial the leader's name restarts, and so
// has no connection.
func TestForward_LeaderWithStaleName(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	c, dns := hawsertest.StartCluster(t, 3), &staleDNS{}
	dns.isFresh.Store(true)
	c.Stop(2)
	c.Configure(2, func(cfg *cluster.Config) { cfg.AdvertiseHost, cfg.Tuning.Resolver = "localhost", dns })
	c.Restart(2)
	lead := func() error {
		if c.Node(2).Leads() {
			return nil
		}
		return errors.Join(errors.New("n3 does not lead"), c.Client().Cluster().TransferLeadership(t.Context(), "n3"))
	}
	c.Eventually("the named node leads", lead)
	c.Eventually("the follower knows the name", func() error {
		if address := cluster.PeerAddressOf(c.Node(0), c.Node(2)); !strings.HasPrefix(address, "localhost:") {
			return fmt.Errorf("it knows %q", address)
		}
		return nil
	})
	c.Stop(0)
	c.Configure(0, func(cfg *cluster.Config) { cfg.Tuning.Network = unresolved{} })
	c.StartNode(0)
	c.Eventually("the follower serves a linearizable read", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		return errors.Join(lead(), c.Node(0).Ready(ctx))
	})
}

// A node that keeps waiting for a bootstrap next to a running cluster is reported.
func TestCondition_JoinStuck(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.PrepareCluster(t, 2)
		c.Configure(0, func(cfg *cluster.Config) { cfg.BootstrapExpect, cfg.Join = 1, nil })
		c.Restart(0)
		c.StartNode(1)
		c.Eventually("the member reports the waiting node", func() error {
			if metric(t, c.Node(0), `hawser_condition{name="join-stuck"}`) == 0 {
				time.Sleep(time.Second) // virtual time
				return errors.New("no condition")
			}
			return nil
		})
	})
}

// A restarted node that the leader cannot reach yet reports no missing leader, until the other
// members have none either.
func TestCondition_NoLeaderMissingAfterRestart(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		leader := c.Leader()
		restarted := (leader + 1) % 3
		c.Stop(restarted)
		c.CutOff(restarted, leader)
		c.StartNode(restarted)
		time.Sleep(5 * time.Second) // virtual time
		if found := cluster.WithoutLeader(c.Node(restarted)); len(found) > 0 || c.Node(restarted).Leads() {
			t.Errorf("after the restart: %v", found)
		}
		c.Kill(leader)
		c.Kill((leader + 2) % 3)
		c.Eventually("the node reports the missing leader", func() error {
			if len(cluster.WithoutLeader(c.Node(restarted))) == 0 {
				return errors.New("no finding")
			}
			return nil
		})
	})
}
