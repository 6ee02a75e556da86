// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// peerServer answers what other nodes ask. Those nodes have proved that they know
// the cluster secret.
type peerServer struct {
	peerpb.UnimplementedPeerServer
	node *Node
}

// peersServer returns the server of the peer port. Calls of clients that other
// nodes forward arrive there too.
func (n *Node) peersServer() *grpc.Server {
	path := &service.Path{Service: n.service, Guard: n.guard, Log: n.log, Tracer: n.tracer, Forwarded: true, Limits: n.limits.Forwarded()}
	server := grpc.NewServer(append(n.port.ServerOptions(),
		grpc.InTapHandle(service.Tap),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
		grpc.ChainUnaryInterceptor(path.Unary),
		grpc.ChainStreamInterceptor(path.Stream))...)
	peerpb.RegisterPeerServer(server, &peerServer{node: n})
	n.service.Register(server)
	return server
}

// peer returns the client for calls to another node.
func (n *Node) peer(node string) (peerpb.PeerClient, error) {
	conn, err := n.port.Conn(node)
	if err != nil {
		return nil, err
	}
	return peerpb.NewPeerClient(conn), nil
}

// ask makes one call to another node. The caller names the call as peerpb.PeerClient.Term, for
// example. Errors have Hawser's codes. Package async asks several nodes at once.
func ask[Q, A any](
	ctx context.Context, n *Node, node string, rpc func(peerpb.PeerClient, context.Context, Q, ...grpc.CallOption) (*A, error), question Q, options ...grpc.CallOption,
) (*A, error) {
	client, err := n.peer(node)
	if err != nil {
		return nil, err
	}
	answer, err := rpc(client, ctx, question, options...)
	return answer, wire.FromStatus(err)
}

// fromMember returns the caller's id, if the caller is a member or was taken
// in a moment ago.
func (p *peerServer) fromMember(ctx context.Context) (string, error) {
	caller, _ := peer.RemoteFrom(ctx)
	if !p.node.roster.isMember(caller.NodeID) {
		return "", &hawser.Error{Code: hawser.CodePermissionDenied, Op: "fetch state", Key: caller.NodeID, Msg: "is no member of the cluster, as far as this node knows"}
	}
	return caller.NodeID, nil
}
