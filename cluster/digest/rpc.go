// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package digest

import (
	"context"

	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/fsm"
)

// RPCClient implements [Peers] with calls to other nodes. All fields are required.
type RPCClient struct {
	Port *peer.Port
	// VoterIDs returns the voters of the latest Raft configuration.
	VoterIDs func() []string
}

// Voters implements [Peers].
func (c RPCClient) Voters() []string { return c.VoterIDs() }

// Compare implements [Peers].
func (c RPCClient) Compare(ctx context.Context, node string, own fsm.Mark) (theirs uint64, known bool, err error) {
	resp, err := peer.Call(ctx, c.Port, node, peerpb.PeerClient.Compare, &peerpb.CompareRequest{Index: own.Index, Digest: own.Digest})
	return resp.GetDigest(), resp.GetKnown(), err
}

// RPCServer handles the digest comparisons of other nodes. It does not check that the caller is a
// member.
type RPCServer struct{ Checker *Checker }

// Compare implements peerpb.PeerServer.
func (s RPCServer) Compare(ctx context.Context, req *peerpb.CompareRequest) (*peerpb.CompareResponse, error) {
	own, known := s.Checker.Compare(peer.CallerID(ctx), fsm.Mark{Index: req.GetIndex(), Digest: req.GetDigest()})
	return &peerpb.CompareResponse{Known: known, Digest: own}, nil
}
