// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"slices"

	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/fsm"
)

// prepareMembership makes the founder or the joiner that run will use.
func (n *Node) prepareMembership() error {
	self := membership.Address{ID: n.id, Peer: n.peerAddr}
	canonical, err := membership.CanonicalAddress(n.peerAddr)
	if err != nil {
		return err
	}
	self.Peer = canonical
	dialer := membership.RPCClient{Port: n.port}
	founding := membership.FounderConfig{
		Self: self, Store: n.dir.Node(), Dialer: dialer, Replica: n.replica, FeatureLevel: fsm.MaxLevel, Logger: n.part("membership"),
	}
	// A member has no use for its start line, which may be one of before it moved.
	member := !n.dir.Node().State().ClusterID.IsZero()
	if n.cfg.BootstrapExpect > 0 {
		founding.StartLine, err = membership.NewStartLine(n.cfg.BootstrapExpect, self.Peer, n.cfg.Join)
		if err != nil && !member {
			return err
		}
	}
	if n.founder, err = membership.NewFounder(founding); err != nil {
		return err
	}
	if n.cfg.BootstrapExpect > 0 || member {
		return nil
	}
	n.joiner, err = membership.NewJoiner(membership.JoinConfig{
		Self: self, FeatureLevel: fsm.MaxLevel, Addresses: n.cfg.Join, Dialer: dialer, Store: n.dir.Node(), Logger: n.part("membership"),
	})
	return err
}

func (n *Node) becomeMember(ctx context.Context) error {
	if n.joiner != nil {
		if n.replica.HasState() {
			return membership.MarkStarted(n.dir.Node())
		}
		return n.joiner.Run(ctx)
	}
	return n.founder.Run(ctx)
}

// askTerm is membership's question to one member.
func (n *Node) askTerm(ctx context.Context, id string, r *peerpb.TermRequest) (*peerpb.TermResponse, error) {
	return peer.Call(ctx, n.port, id, peerpb.PeerClient.Term, r)
}

// configured follows changes of the configuration: who is no longer a member
// is cut off and forgotten.
func (n *Node) configured(configuration consensus.Configuration) {
	ids := make([]string, len(configuration.Servers))
	for i, s := range configuration.Servers {
		ids[i] = s.ID
	}
	n.disks.forget(ids)
	n.addresses.Range(func(id, _ any) bool {
		if !slices.Contains(ids, id.(string)) {
			n.addresses.Delete(id)
		}
		return true
	})
	if len(ids) == 0 {
		return
	}
	for _, gone := range n.roster.replaced(ids) {
		n.port.Drop(gone)
	}
	if err := n.book.Retain(ids); err != nil {
		n.halt(err)
	}
}
