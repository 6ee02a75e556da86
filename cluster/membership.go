// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/recovery"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
)

// prepareMembership creates the bootstrapper and, if the node is to join an existing cluster, the
// joiner.
func (n *Node) prepareMembership() error {
	self := datadir.Address{ID: n.id, Peer: n.peerAddr}
	canonical, err := datadir.CanonicalAddress(n.peerAddr)
	if err != nil {
		return err
	}
	self.Peer = canonical
	dialer := membership.RPCClient{Port: n.port}
	bootstrapCfg := membership.BootstrapConfig{
		Self: self, Store: n.dir.Node(), Dialer: dialer, Replica: n.replica, FeatureLevel: fsm.MaxLevel, Logger: n.componentLog("membership"),
	}
	// An existing member ignores errors in its initial peer list, which is stale if the member has
	// moved.
	member := !n.dir.Node().State().ClusterID.IsZero()
	if n.cfg.BootstrapExpect > 0 {
		bootstrapCfg.InitialPeers, err = membership.NewInitialPeers(n.cfg.BootstrapExpect, self.Peer, n.cfg.Join)
		if err != nil && !member {
			return err
		}
		if err != nil && len(n.cfg.Join) > 0 {
			// --join may list this member under another name, so use the --join addresses as the
			// initial peers. New nodes that were started with the same list join only if this
			// member reports that list.
			bootstrapCfg.InitialPeers, _ = membership.NewInitialPeers(n.cfg.BootstrapExpect, n.cfg.Join[0], n.cfg.Join)
		}
	}
	if n.bootstrapper, err = membership.NewBootstrapper(bootstrapCfg); err != nil {
		return err
	}
	if n.cfg.BootstrapExpect > 0 || member {
		return nil
	}
	n.joiner, err = membership.NewJoiner(membership.JoinConfig{
		Self: self, FeatureLevel: fsm.MaxLevel, Addresses: n.cfg.Join, Dialer: dialer, Store: n.dir.Node(), Logger: n.componentLog("membership"),
	})
	return err
}

func (n *Node) becomeMember(ctx context.Context) error {
	if n.joiner != nil {
		if n.replica.HasState() {
			return datadir.MarkStarted(n.dir.Node())
		}
		return n.joiner.Run(ctx)
	}
	return n.bootstrapper.Run(ctx)
}

// callTerm calls Term on the member id, and remembers the member's placement.
func (n *Node) callTerm(ctx context.Context, id string, r *peerpb.TermRequest) (*peerpb.TermResponse, error) {
	resp, err := peer.Call(ctx, n.port, id, peerpb.PeerClient.Term, r)
	if err != nil {
		return nil, err
	}
	n.placements.learn(id, resp)
	return resp, nil
}

// onConfiguration handles a change of the Raft configuration. It disconnects and forgets the nodes
// that are no longer members.
func (n *Node) onConfiguration(configuration consensus.Configuration) {
	ids := make([]string, len(configuration.Servers))
	for i, s := range configuration.Servers {
		ids[i] = s.ID
	}
	n.disks.retain(ids)
	n.clientAddrs.Range(func(id, _ any) bool {
		if !slices.Contains(ids, id.(string)) {
			n.clientAddrs.Delete(id)
		}
		return true
	})
	if len(ids) == 0 {
		return
	}
	for _, removed := range n.discovery.setConfiguration(ids) {
		n.port.Drop(removed)
	}
	if err := n.addressBook.Retain(ids); err != nil {
		n.halt(err)
	}
}

// haltRemoved halts the node because the cluster has removed it.
func (n *Node) haltRemoved() {
	n.halt(&halt.Error{
		Reason: halt.Removed, Where: n.id,
		Err:  errors.New("this node is no longer a member of the cluster"),
		Hint: "to add the node again, start it with an empty data directory and --join",
	})
}

// markStarted durably records that this node has Raft state, as soon as that state exists. From
// then on the node refuses to start without its Raft state, which may hold a vote. A joining node
// receives Raft state only after it has become a member.
func (n *Node) markStarted() error {
	store := n.dir.Node()
	if store.State().Started || !n.replica.HasState() {
		return nil
	}
	return datadir.MarkStarted(store)
}

// onSuperseded handles a report from another node that a recovered cluster has replaced this node's
// cluster. This node halts, so that it cannot form a quorum with other nodes of the old cluster.
// There is one exception: if this node knows a leader, the old cluster still has a quorum. The node
// then keeps running and leaves the decision to an operator.
func (n *Node) onSuperseded(by peer.Identity) {
	if n.built.Load() && n.replica.Leader() != "" {
		return
	}
	dir := n.dir.Path()
	err := recovery.Superseded(dir, n.id, fmt.Sprintf("node %s reports that its cluster has replaced this node's cluster", by))
	n.halt(errors.Join(err, consensus.Quarantine(n.dir.FS(), dir, err)))
}
