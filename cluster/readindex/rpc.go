// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package readindex

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// RPCClient makes the calls that an [Indexer] sends to other nodes. All fields are required.
type RPCClient struct {
	Port *peer.Port
	// Self is the ID of this node.
	Self string
	// Leader returns the current leader, or "" if none is known.
	Leader func() string
}

// Term asks another voter for its term and wall clock. This node must be the leader of term.
func (c RPCClient) Term(ctx context.Context, voter string, term uint64) (Answer, error) {
	resp, err := peer.Call(ctx, c.Port, voter, peerpb.PeerClient.Term, &peerpb.TermRequest{Leader: c.Self, Term: term})
	if err != nil {
		return Answer{}, err
	}
	return Answer{Node: resp.GetNode(), Term: resp.GetTerm(), Wall: time.Unix(0, resp.GetWall())}, nil
}

// ReadIndex asks the leader for the index of a linearizable read. It reports transport errors as
// Unavailable, because a failed read changes nothing and is safe to retry.
func (c RPCClient) ReadIndex(ctx context.Context) (uint64, error) {
	leader := c.Leader()
	if leader == "" || leader == c.Self {
		return 0, &hawser.Error{Code: hawser.CodeUnavailable, Op: "read", Reason: hawser.ReasonNoLeader, Msg: "the cluster has no leader at the moment"}
	}
	client, err := c.Port.Client(leader)
	if err != nil {
		return 0, err
	}
	resp, err := client.ReadIndex(ctx, &peerpb.ReadIndexRequest{})
	switch {
	case err == nil:
		return resp.GetIndex(), nil
	case wire.Detailed(err):
		return 0, wire.FromStatus(err)
	}
	return 0, &hawser.Error{Code: hawser.CodeUnavailable, Op: "ask the leader", Err: wire.FromStatus(err)}
}

// RPCServer handles the read index requests of followers. All fields are required.
type RPCServer struct {
	Indexer *Indexer
	// CurrentTerm returns this node's Raft term.
	CurrentTerm func() uint64
}

// ReadIndex implements peerpb.PeerServer.
func (s RPCServer) ReadIndex(ctx context.Context, _ *peerpb.ReadIndexRequest) (*peerpb.ReadIndexResponse, error) {
	index, err := s.Indexer.LeaderIndex(ctx)
	if err != nil {
		return nil, err
	}
	return &peerpb.ReadIndexResponse{Index: index, Term: s.CurrentTerm()}, nil
}
