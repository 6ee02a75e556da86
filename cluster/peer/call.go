// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Client returns the Peer service client for the node with the given ID. It uses the shared
// connection of [Port.Conn].
func (p *Port) Client(nodeID string) (peerpb.PeerClient, error) {
	conn, err := p.Conn(nodeID)
	if err != nil {
		return nil, err
	}
	return peerpb.NewPeerClient(conn), nil
}

// Call makes one unary call to the node with the given ID. rpc is a method expression such as
// peerpb.PeerClient.Term. Call converts gRPC status errors to errors with Hawser's codes.
func Call[Req, Resp any](
	ctx context.Context, port *Port, nodeID string,
	rpc func(peerpb.PeerClient, context.Context, Req, ...grpc.CallOption) (*Resp, error), req Req, options ...grpc.CallOption,
) (*Resp, error) {
	client, err := port.Client(nodeID)
	if err != nil {
		return nil, err
	}
	resp, err := rpc(client, ctx, req, options...)
	return resp, wire.FromStatus(err)
}

// CallerID returns the ID of the node that made the incoming call of ctx. It returns "" if the call
// did not arrive on the peer port.
func CallerID(ctx context.Context) string {
	caller, _ := RemoteFrom(ctx)
	return caller.NodeID
}
