// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/listener"
	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/internal/rpc/mux"
)

const (
	// maxRequestBytes is the largest message of a client, and streamWindow what a
	// stream may send ahead of it. A save with all that goes inline takes three
	// fifths of a message; what is longer is streamed.
	maxRequestBytes = 512 << 10
	streamWindow    = 512 << 10
	// connWindow bounds the bytes that the streams of one connection send ahead together,
	// before the node has taken it off the line; it does not wait for any of
	// them to be read, so that none of them can hold up the others.
	connWindow = 4 << 20
	// maxResponseBytes is above the largest page of a list.
	maxResponseBytes = 4 << 20
	// streamWorkers are goroutines that stay, with their stacks grown, from
	// call to call; calls beyond them get goroutines of their own.
	streamWorkers = 256
)

// newClientServer returns the server of the client port. It has goroutines from
// the start, which end only when it served and was stopped.
func (n *Node) newClientServer(calls *callMetrics, secure ...grpc.ServerOption) *grpc.Server {
	admitted := listener.NewAdmission()
	path := &service.Path{
		Service: n.service, Guard: n.guard, Log: n.log, Tracer: n.tracer,
		Limits: n.limits, Trail: n.auditLog, AwaitArchive: n.cfg.AwaitArchive,
		Observe: func(method string, code hawser.Code, took time.Duration) {
			calls.observe(method, code, took)
			n.trend.Observe(method, code, took)
		},
	}
	server := grpc.NewServer(append([]grpc.ServerOption{
		grpc.MaxRecvMsgSize(maxRequestBytes),
		grpc.MaxSendMsgSize(maxResponseBytes),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
		grpc.MaxConcurrentStreams(listener.MaxStreamsPerConn),
		grpc.MaxHeaderListSize(16 << 10),
		grpc.NumStreamWorkers(streamWorkers),
		grpc.ConnectionTimeout(5 * time.Second),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 30 * time.Second, Timeout: 10 * time.Second}),
		grpc.InTapHandle(admitted.Tap),
		grpc.ChainUnaryInterceptor(admitted.Unary, path.Unary),
		grpc.ChainStreamInterceptor(admitted.Stream, path.Stream, admitted.FairShare()),
	}, secure...)...)
	n.muxServer = mux.NewServer(admitted, path.Unary)
	n.service.Register(server)
	n.service.Register(n.muxServer)
	hawserv1.RegisterWatchServer(server, n.service)
	hawserv1.RegisterCallsServer(server, n.muxServer)
	grpc_health_v1.RegisterHealthServer(server, n.grpcHealth)
	return server
}

// DialClient connects to the port for clients from within the process. The connection is in
// plain text also where that port has TLS. The HTTP API reaches its node this way.
func (n *Node) DialClient(ctx context.Context) (net.Conn, error) {
	conn, err := n.inProcess.DialContext(ctx)
	if err != nil {
		return nil, &hawser.Error{Code: hawser.CodeUnavailable, Op: "connect", Key: n.id, Msg: "this node has stopped", Err: err}
	}
	return conn, nil
}
