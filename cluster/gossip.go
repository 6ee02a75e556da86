// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"encoding/hex"
	"slices"
	"time"

	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/async"
)

func (c *core) openGossip(ctx context.Context) error {
	n := c.node
	id, _ := n.dir.Node().State().Identity()
	key, other := n.secret.gossipKeys()
	cfg := gossip.Config{
		ID: n.id, BindAddr: n.cfg.GossipAddr, AdvertiseAddr: n.cfg.gossipAdvertise(), Key: key,
		OtherKey: other, UseOther: n.port.OtherSecretNeeded,
		ClusterLabel: hex.EncodeToString(id[:]), Meta: c.meta(), Seeds: func() []string { return c.gossipSeeds(ctx) },
		RejoinEvery: rejoinEvery, Ports: n.cfg.Tuning.Ports, Logger: n.part("gossip"),
	}
	if network := n.cfg.Tuning.Network; network != nil {
		cfg.Dial, cfg.Delivers = network.DialContext, network.Delivers
	}
	pool, err := whenNamed(ctx, n.log, func() (*gossip.Pool, error) { //nolint:contextcheck // lives until core.close
		return gossip.Open(cfg)
	})
	if err != nil {
		return err
	}
	c.pool.Store(pool)
	return nil
}

// rejoinEvery is how often members that gossip misses are looked for. Only
// those are asked, so a complete cluster pays nothing.
const rejoinEvery = 2 * time.Second

// meta describes this node to the others.
func (c *core) meta() gossip.Meta {
	n := c.node
	id, _ := n.dir.Node().State().Identity()
	applied, _ := n.machine.Applied()
	m := gossip.Meta{
		PeerAddress: n.peerAddr, ClientAddress: n.clientAddr, HTTPAddress: n.httpAddr,
		Leader: c.leads(), Term: c.replica.Term(), AppliedIndex: applied, FeatureLevel: fsm.MaxLevel,
		BootID: n.bootID, Version: n.cfg.Version,
	}
	copy(m.ClusterID[:], id[:])
	if s, ok := n.lastSpace.Load().(space); ok {
		m.FreeBytes = s.free
	}
	if self, member := c.replica.Configuration().Find(n.id); member {
		m.Role = gossip.RoleStandby
		if self.Voter {
			m.Role = gossip.RoleVoter
		}
	}
	return m
}

func (c *core) gossipAddress() string {
	if pool := c.pool.Load(); pool != nil {
		return pool.Address()
	}
	return ""
}

// members returns what gossip lists, by id.
func (c *core) members() map[string]gossip.Member {
	pool := c.pool.Load()
	if pool == nil {
		return nil
	}
	members := map[string]gossip.Member{}
	for _, m := range pool.Members() {
		members[m.ID] = m
	}
	return members
}

// liveness is membership.Gossip.
func (c *core) liveness(id string) policy.Liveness {
	m, listed := c.members()[id]
	if !listed {
		return policy.Unknown
	}
	switch m.Liveness {
	case gossip.Alive:
		return policy.Alive
	case gossip.Dead:
		return policy.Dead
	case gossip.Left:
		return policy.Left
	}
	return policy.Unknown
}

// answered returns the part of gossip's probes of late that a node has answered.
func (c *core) answered(id string) float64 { return c.members()[id].Answered }

// clientAddress returns where the node id serves clients, as far as known.
func (c *core) clientAddress(id string) string {
	if addrs, known := c.addresses.Load(id); known {
		return addrs.(string)
	}
	return ""
}

// gossipSeeds asks the members that gossip does not list as alive where they
// gossip.
func (c *core) gossipSeeds(ctx context.Context) (seeds []string) {
	missed := slices.DeleteFunc(c.node.book.IDs(), func(id string) bool { return id == c.node.id || c.liveness(id) == policy.Alive })
	for a := range async.PollEach(ctx, askTime, missed, func(ctx context.Context, id string) (*peerpb.TermResponse, error) {
		return c.askTerm(ctx, id, &peerpb.TermRequest{})
	}) {
		if addr := a.Value.GetGossipAddress(); addr != "" {
			c.addresses.Store(a.Node, a.Value.GetClientAddress())
			seeds = append(seeds, addr)
		}
	}
	return seeds
}

// learnAddresses takes up what gossip says of the members' addresses.
func (c *core) learnAddresses() error {
	var known []membership.Address
	configuration := c.replica.Configuration()
	for id, m := range c.members() {
		if !m.MetaKnown || m.Liveness != gossip.Alive {
			continue
		}
		c.addresses.Store(id, m.Meta.ClientAddress)
		if _, member := configuration.Find(id); member && id != c.node.id {
			known = append(known, membership.Address{ID: id, Peer: m.Meta.PeerAddress})
		}
	}
	return c.node.book.Learn(known...)
}
