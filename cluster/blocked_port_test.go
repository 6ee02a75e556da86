// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// portFilter is a network that blocks the packets and new connections to one address.
type portFilter struct{ blocked atomic.Value }

func (f *portFilter) Delivers(address string) bool         { return f.blocked.Load() != address }
func (f *portFilter) Listener(l net.Listener) net.Listener { return l }

func (f *portFilter) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if !f.Delivers(address) {
		return nil, errors.New("blocked")
	}
	return simtest.DialContext(ctx, network, address)
}

func (f *portFilter) configure(cfg *cluster.Config) { cfg.Tuning.Network = f }

// Claim: the leader reports that its own gossip port is blocked, although it can still connect to
// the other members.
func TestBlockedPort_LeadersGossip(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		var filter portFilter
		c := simtest.StartCluster(t, 3, simtest.InMemory, filter.configure)
		for _, want := range []bool{false, true} {
			time.Sleep(40 * time.Second)
			conn, err := simtest.Client(client.Config{Endpoints: []string{c.Endpoint(c.Leader())}})
			if err != nil {
				t.Fatal(err)
			}
			status, err := conn.Cluster().Status(t.Context())
			conn.Close()
			if err != nil || want != slices.ContainsFunc(status.Conditions, func(c client.Condition) bool { return c.Name == "gossip-blocked" }) {
				t.Errorf("blocked: %t, conditions: %+v, %v", want, status.Conditions, err)
			}
			filter.blocked.Store(c.Config(c.Leader()).GossipAddr)
		}
	})
}

// Claim: a standby replaces a voter that gossips while its peer port is blocked. The history shows
// the demotion, and does not report the node's later removal as its return.
func TestBlockedPort_VotersPeerPort(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		var filter portFilter
		c := simtest.StartCluster(t, 3, simtest.InMemory, filter.configure)
		c.Join()
		voter := (c.Leader() + 1) % 3
		filter.blocked.Store(c.Config(voter).PeerAddr)
		c.Kill(voter) // to end its connections
		c.StartNode(voter)
		time.Sleep(70 * time.Second)
		c.Kill(voter)
		if err := c.Client().Cluster().Remove(t.Context(), c.Config(voter).Name, false); err != nil {
			t.Fatal(err)
		}
		time.Sleep(40 * time.Second)
		var kinds []hawser.MomentKind
		for m, err := range c.Client().Cluster().History(t.Context(), client.HistoryQuery{}) {
			if err != nil {
				t.Fatal(err)
			}
			kinds = append(kinds, m.Kind)
		}
		if !slices.Contains(kinds, hawser.MomentNodeDemoted) || slices.Contains(kinds, hawser.MomentNodeBack) {
			t.Errorf("the history has %v", kinds)
		}
	})
}
