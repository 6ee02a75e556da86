// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"encoding/hex"
	"net"
	"slices"
	"time"

	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/async"
)

func (n *Node) openGossip(ctx context.Context) error {
	id, _ := n.dir.Node().State().Identity()
	key, other := n.secret.gossipKeys()
	cfg := gossip.Config{
		ID: n.id, BindAddr: n.cfg.GossipAddr, AdvertiseAddr: n.cfg.gossipAdvertise(), Key: key,
		OtherKey: other, UseOther: n.port.OtherSecretNeeded,
		ClusterLabel: hex.EncodeToString(id[:]), Meta: n.gossipMeta(), Seeds: func() []string { return n.gossipSeeds(ctx) },
		RejoinEvery: rejoinInterval, Alone: n.cfg.Tuning.Alone, Ports: n.cfg.Tuning.Ports, Resolver: n.hosts, Logger: n.componentLog("gossip"),
	}
	if listener.IsUnspecified(n.cfg.GossipAddr) {
		cfg.Resolver = ownNameResolver{names: n.hosts, peers: n.peerHosts, source: sourceAddress}
	}
	if network := n.cfg.Tuning.Network; network != nil {
		cfg.Dial, cfg.Delivers = network.DialContext, network.Delivers
	}
	pool, err := retryUntilResolved(ctx, n.log, func() (*gossip.Pool, error) { //nolint:contextcheck // the pool runs until Close
		return gossip.Open(cfg)
	})
	if err != nil {
		return err
	}
	n.pool.Store(pool)
	return nil
}

// addressCheckInterval is the interval between lookups of the node's advertised host name.
const addressCheckInterval = 3 * time.Second

// followGossipAddress restarts gossip whenever the advertised host name resolves to a better
// address, until ctx ends. After a restart of a container, DNS caches return the previous
// container's address for a while.
func (n *Node) followGossipAddress(ctx context.Context) error {
	for n.cfg.AdvertiseHost != "" && async.Sleep(ctx, addressCheckInterval) {
		old := n.pool.Load()
		if !old.AddressChanged(ctx) {
			continue
		}
		_ = old.Close() // without Leave, because the node remains a member
		if err := n.openGossip(ctx); err != nil {
			return err
		}
		// Pass the current metadata and keys to the new pool again, because an update in the
		// meantime may have gone to the old pool.
		pool := n.pool.Load()
		pool.Update(n.gossipMeta())
		if err := pool.SetKeys(n.secret.gossipKeys()); err != nil {
			return err
		}
		n.log.Info("gossip address changed", "host", n.cfg.AdvertiseHost, "old", old.Address(), "new", pool.Address())
	}
	return nil
}

// rejoinInterval is the interval between attempts to reach members that gossip does not list as
// alive. Only those members are called, so no calls are sent while all members are alive.
const rejoinInterval = 2 * time.Second

// gossipMeta returns the metadata that this node publishes through gossip.
func (n *Node) gossipMeta() gossip.Meta {
	id, _ := n.dir.Node().State().Identity()
	applied, _ := n.machine.Applied()
	m := gossip.Meta{
		PeerAddress: n.peerAddr, ClientAddress: n.clientAddr, HTTPAddress: n.httpAddr,
		Leader: n.Leads(), Term: n.replica.Term(), AppliedIndex: applied, FeatureLevel: fsm.MaxLevel,
		BootID: n.bootID, Version: n.cfg.Version,
	}
	copy(m.ClusterID[:], id[:])
	if s, ok := n.lastSpace.Load().(space); ok {
		m.FreeBytes = s.free
	}
	if self, member := n.replica.Configuration().Find(n.id); member {
		m.Role = gossip.RoleStandby
		if self.Voter {
			m.Role = gossip.RoleVoter
		}
	}
	return m
}

func (n *Node) gossipAddress() string {
	if pool := n.pool.Load(); pool != nil {
		return pool.Address()
	}
	return ""
}

// gossipMembers returns the nodes that gossip lists, by ID. It returns nil before gossip has
// started.
func (n *Node) gossipMembers() map[string]gossip.Member {
	pool := n.pool.Load()
	if pool == nil {
		return nil
	}
	members := map[string]gossip.Member{}
	for _, m := range pool.Members() {
		members[m.ID] = m
	}
	return members
}

// liveness returns gossip's view of the node id. It serves as a membership.Gossip.
func (n *Node) liveness(id string) policy.Liveness {
	m, listed := n.gossipMembers()[id]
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

// probeSuccessRate returns the fraction of recent gossip probes that the node id has answered.
func (n *Node) probeSuccessRate(id string) float64 { return n.gossipMembers()[id].Answered }

// gossipSilence returns the time since the last gossip packet from the node id, or 0 if none has arrived.
func (n *Node) gossipSilence(id string) time.Duration {
	heard := n.gossipMembers()[id].Heard
	if heard.IsZero() {
		return 0
	}
	return time.Since(heard)
}

// roundTrip returns the longest round trip to a live voter, or 0 if gossip has measured none.
func (n *Node) roundTrip() (longest time.Duration) {
	gossiped := n.gossipMembers()
	for _, id := range n.replica.voters() {
		if m := gossiped[id]; m.Liveness == gossip.Alive {
			longest = max(longest, m.RoundTrip)
		}
	}
	return longest
}

// distantRoundTrip is the round trip from which a handshake delays an election noticeably.
const distantRoundTrip = 10 * time.Millisecond

// prepareElection opens the connections to distant voters that this node would need as a candidate.
func (n *Node) prepareElection() {
	voters, gossiped := n.replica.voters(), n.gossipMembers()
	if !slices.Contains(voters, n.id) {
		return
	}
	for _, id := range voters {
		if m := gossiped[id]; m.Liveness == gossip.Alive && m.RoundTrip >= distantRoundTrip {
			n.port.Prepare(id)
		}
	}
}

// clientAddress returns the client address of the node id, or "" if it is unknown.
func (n *Node) clientAddress(id string) string {
	if addrs, known := n.clientAddrs.Load(id); known {
		return addrs.(string)
	}
	return ""
}

// gossipedPeerAddress returns the address of the live node id that has its gossip IP and its peer
// port. It returns "" unless the node's peer address has a host name, which the DNS may still
// resolve to an earlier address.
func (n *Node) gossipedPeerAddress(id string) string {
	m := n.gossipMembers()[id]
	host, port, err := net.SplitHostPort(m.Meta.PeerAddress)
	if err != nil || m.Liveness != gossip.Alive || net.ParseIP(host) != nil {
		return ""
	}
	ip, _, err := net.SplitHostPort(m.GossipAddress)
	if err != nil {
		return ""
	}
	return net.JoinHostPort(ip, port)
}

// gossipSeeds returns the gossip addresses of the members that gossip does not list as alive. It
// asks those members over the peer port.
func (n *Node) gossipSeeds(ctx context.Context) (seeds []string) {
	missed := slices.DeleteFunc(n.addressBook.IDs(), func(id string) bool { return id == n.id || n.liveness(id) == policy.Alive })
	for a := range async.PollEach(ctx, peerCallTimeout, missed, func(ctx context.Context, id string) (*peerpb.TermResponse, error) {
		return n.callTerm(ctx, id, &peerpb.TermRequest{})
	}) {
		if addr := a.Value.GetGossipAddress(); addr != "" {
			n.clientAddrs.Store(a.Node, a.Value.GetClientAddress())
			seeds = append(seeds, addr)
		}
	}
	return seeds
}

// learnAddresses records the client and peer addresses that live members publish through gossip.
func (n *Node) learnAddresses() error {
	var known []datadir.Address
	configuration := n.replica.Configuration()
	for id, m := range n.gossipMembers() {
		if !m.MetaKnown || m.Liveness != gossip.Alive {
			continue
		}
		n.clientAddrs.Store(id, m.Meta.ClientAddress)
		if _, member := configuration.Find(id); member && id != n.id {
			known = append(known, datadir.Address{ID: id, Peer: m.Meta.PeerAddress})
		}
	}
	return n.addressBook.Learn(known...)
}
