// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/readindex"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Term implements peerpb.PeerServer. The answer must be the node's present
// term, read after the question arrived.
func (p *peerServer) Term(context.Context, *peerpb.TermRequest) (*peerpb.TermResponse, error) {
	applied, _ := p.node.machine.Applied()
	resp := &peerpb.TermResponse{
		Node: p.node.id, Term: p.node.replica.Term(), Wall: p.node.cfg.Tuning.Wall.Now().UnixNano(), AppliedIndex: applied, LastIndex: p.node.replica.LastIndex(),
		FeatureLevel: fsm.MaxLevel, HoldNanos: int64(p.node.holdLeft()),
		GossipAddress: p.node.gossipAddress(), ClientAddress: p.node.clientAddr, PeerAddress: p.node.peerAddr,
		AppendMicros: uint64(get(p.node.replica, (*consensus.Replica).AppendTime).Microseconds()),
	}
	if s, ok := p.node.lastSpace.Load().(space); ok {
		mark := p.node.disks.mark(s.total)
		resp.FreeBytes, resp.TotalBytes, resp.MinFreeBytes = s.free, s.total, &mark
	}
	return resp, nil
}

// askVoter asks another voter for its term and its clock.
func (n *Node) askVoter(ctx context.Context, voter string, term uint64) (readindex.Answer, error) {
	r, err := n.askTerm(ctx, voter, &peerpb.TermRequest{Leader: n.id, Term: term})
	if err != nil {
		return readindex.Answer{}, err
	}
	return readindex.Answer{Node: r.GetNode(), Term: r.GetTerm(), Wall: time.Unix(0, r.GetWall())}, nil
}

// ReadIndex implements peerpb.PeerServer.
func (p *peerServer) ReadIndex(ctx context.Context, _ *peerpb.ReadIndexRequest) (*peerpb.ReadIndexResponse, error) {
	index, err := p.node.reads.LeaderIndex(ctx)
	if err != nil {
		return nil, err
	}
	return &peerpb.ReadIndexResponse{Index: index, Term: p.node.replica.Term()}, nil
}

// readIndexAtLeader asks the leader for the index of a linearizable read.
func (n *Node) readIndexAtLeader(ctx context.Context) (uint64, error) {
	leader := n.replica.Leader()
	if leader == "" || leader == n.id {
		return 0, &hawser.Error{Code: hawser.CodeUnavailable, Op: "read", Msg: "the cluster has no leader at the moment"}
	}
	client, err := n.peer(leader)
	if err != nil {
		return 0, err
	}
	r, err := client.ReadIndex(ctx, &peerpb.ReadIndexRequest{})
	if err != nil {
		return 0, unavailableRead(err)
	}
	return r.GetIndex(), nil
}

// unavailableRead turns a failure of the transport into one that is worth
// another try: a read that failed changed nothing.
func unavailableRead(err error) error {
	if wire.Detailed(err) {
		return wire.FromStatus(err)
	}
	return &hawser.Error{Code: hawser.CodeUnavailable, Op: "ask the leader", Err: wire.FromStatus(err)}
}
