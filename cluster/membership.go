// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// founderDialer asks nodes that may not belong to a cluster yet.
type founderDialer struct{ port *peer.Port }

var _ membership.Dialer = founderDialer{}

// Promise implements membership.Dialer.
func (d founderDialer) Promise(ctx context.Context, addr string, r *peerpb.PromiseRequest) (*peerpb.PromiseResponse, error) {
	return dialOnce(ctx, d, addr, func(c peerpb.PeerClient) (*peerpb.PromiseResponse, error) { return c.Promise(ctx, r) })
}

// Join implements membership.Dialer.
func (d founderDialer) Join(ctx context.Context, addr string, r *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	return dialOnce(ctx, d, addr, func(c peerpb.PeerClient) (*peerpb.JoinResponse, error) { return c.Join(ctx, r) })
}

func dialOnce[T any](ctx context.Context, d founderDialer, addr string, call func(peerpb.PeerClient) (T, error)) (T, error) {
	var zero T
	conn, err := d.port.DialAddress(ctx, addr, true)
	if err != nil {
		return zero, err
	}
	defer closeConn(conn)
	resp, err := call(peerpb.NewPeerClient(conn))
	return resp, wire.FromStatus(err)
}

func closeConn(conn *grpc.ClientConn) { _ = conn.Close() }

// prepareMembership makes the founder or the joiner that run will use.
func (n *Node) prepareMembership() error {
	self := membership.Address{ID: n.id, Peer: n.peerAddr}
	canonical, err := membership.CanonicalAddress(n.peerAddr)
	if err != nil {
		return err
	}
	self.Peer = canonical
	dialer := founderDialer{port: n.port}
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

func (n *Node) grant(ctx context.Context, r *peerpb.PromiseRequest, caller string) (*peerpb.PromiseResponse, error) {
	resp, err := n.founder.Grant(ctx, r, caller)
	if err != nil {
		n.halt(err)
		return nil, &hawser.Error{Code: hawser.CodeUnavailable, Op: "promise", Err: err}
	}
	return resp, nil
}

// Promise implements peerpb.PeerServer.
func (p *peerServer) Promise(ctx context.Context, r *peerpb.PromiseRequest) (*peerpb.PromiseResponse, error) {
	caller, _ := peer.RemoteFrom(ctx)
	return p.node.grant(ctx, r, caller.NodeID)
}

// Join implements peerpb.PeerServer.
func (p *peerServer) Join(ctx context.Context, r *peerpb.JoinRequest) (*peerpb.JoinResponse, error) {
	if err := p.node.checkJoined(); err != nil {
		return nil, err
	}
	caller, _ := peer.RemoteFrom(ctx)
	return p.node.taker.Take(ctx, r, caller.NodeID)
}

// askTerm is membership's question to one member.
func (n *Node) askTerm(ctx context.Context, id string, r *peerpb.TermRequest) (*peerpb.TermResponse, error) {
	return ask(ctx, n, id, peerpb.PeerClient.Term, r)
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
