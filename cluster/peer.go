// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/internal/peerpb"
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
	path := &service.Path{Service: n.service, Guard: n.guard, Log: n.log, Tracer: n.tracer, Forwarded: true}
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
