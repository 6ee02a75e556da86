// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"google.golang.org/grpc"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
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
	hawserv1.RegisterStateServer(server, n.service)
	hawserv1.RegisterClusterServer(server, n.service)
	hawserv1.RegisterArchiveServer(server, n.service)
	hawserv1.RegisterCoordinationServer(server, n.service)
	hawserv1.RegisterTransactionsServer(server, n.service)
	hawserv1.RegisterMessagesServer(server, n.service)
	hawserv1.RegisterCutsServer(server, n.service)
	hawserv1.RegisterEffectsServer(server, n.service)
	hawserv1.RegisterHealthServer(server, n.service)
	hawserv1.RegisterAccessServer(server, n.service)
	return server
}
