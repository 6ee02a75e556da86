// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package failover

import (
	"context"

	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/policy"
)

// RPCClient makes the calls that a [Detector] sends to other nodes. Its methods match the fields
// of [Config].
type RPCClient struct{ Port *peer.Port }

// Dial opens a liveness connection to the node with the given ID.
func (c RPCClient) Dial(ctx context.Context, id string) (LivenessConn, error) {
	conn, err := c.Port.DialLiveness(ctx, id)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// Ping returns nil if the process of the node with the given ID responds.
func (c RPCClient) Ping(ctx context.Context, id string) error {
	_, err := peer.Call(ctx, c.Port, id, peerpb.PeerClient.Ping, &peerpb.PingRequest{})
	return err
}

// Suspicion asks a voter whether it suspects that the leader of the given term has failed.
func (c RPCClient) Suspicion(ctx context.Context, voter, leader string, term uint64) (policy.Answer, error) {
	resp, err := peer.Call(ctx, c.Port, voter, peerpb.PeerClient.Suspicion, &peerpb.SuspicionRequest{Leader: leader, Term: term})
	if err != nil {
		return policy.Answer{}, err
	}
	return policy.Answer{
		Voter: resp.GetNode(), Term: resp.GetTerm(), Suspects: resp.GetSuspects(), Reason: resp.GetReason(),
		Log: policy.Log{Term: resp.GetLastTerm(), Index: resp.GetLastIndex()}, MayLead: resp.GetMayLead(), Stands: resp.GetStands(),
	}, nil
}

// RPCServer handles the failure detection calls of other nodes. It does not check that the caller
// is a member. All fields are required.
type RPCServer struct {
	// Self and BootID identify this node and its current run.
	Self   string
	BootID uint64
	// Detector returns the node's detector. It is a function because the node answers Ping before
	// it has a detector. Suspicion must not be called until the detector exists.
	Detector func() *Detector
}

// Ping implements peerpb.PeerServer.
func (s RPCServer) Ping(context.Context, *peerpb.PingRequest) (*peerpb.PingResponse, error) {
	return &peerpb.PingResponse{Node: s.Self, BootId: s.BootID}, nil
}

// Suspicion implements peerpb.PeerServer.
func (s RPCServer) Suspicion(_ context.Context, req *peerpb.SuspicionRequest) (*peerpb.SuspicionResponse, error) {
	a := s.Detector().Answer(req.GetLeader(), req.GetTerm())
	return &peerpb.SuspicionResponse{
		Node: a.Voter, Term: a.Term, Suspects: a.Suspects, Reason: a.Reason,
		LastTerm: a.Log.Term, LastIndex: a.Log.Index, MayLead: a.MayLead, Stands: a.Stands,
	}, nil
}
