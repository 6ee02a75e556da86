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
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/rpc/feed"
	"github.com/hawserdb/hawser/internal/rpc/mux"
)

const (
	// maxRequestBytes limits one message from a client, and streamWindow is the flow control window
	// of one stream. A save with the maximum of inline data fills three fifths of a message. Larger
	// states are streamed.
	maxRequestBytes = 512 << 10
	streamWindow    = 512 << 10
	// connWindow is the flow control window of one connection. It limits the bytes that all its
	// streams have in transit. The window is replenished when the node receives the bytes, not when
	// a handler reads them, so one stream cannot block the others.
	connWindow = 4 << 20
	// maxResponseBytes limits one response message. It exceeds the largest page of a list.
	maxResponseBytes = 4 << 20
	// streamWorkers is the number of goroutines that are reused between calls, keeping their grown
	// stacks. Further calls get new goroutines.
	streamWorkers = 256
)

// newClientServer returns the gRPC server of the client port. Its worker goroutines start at once,
// and end only if the server is served and then stopped.
func (n *Node) newClientServer(calls *callMetrics, secure ...grpc.ServerOption) *grpc.Server {
	admitted := n.admission
	path := &service.Interceptor{
		Service: n.service, Guard: n.guard, Log: n.log, Tracer: n.tracer,
		Limits: n.limits, Audit: n.auditLog, AwaitArchive: n.cfg.AwaitArchive,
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
	n.interceptor = path
	n.muxServer = mux.NewServer(admitted, path.Unary)
	n.service.Register(server)
	n.service.Register(n.muxServer)
	hawserv1.RegisterWatchServer(server, n.service)
	hawserv1.RegisterCallsServer(server, n.muxServer)
	grpc_health_v1.RegisterHealthServer(server, n.grpcHealth)
	return server
}

// OpenStream opens an in-process reader of an agent's output stream. The HTTP API uses it.
func (n *Node) OpenStream(ctx context.Context, r feed.Request) (feed.Reader, error) {
	return n.interceptor.OpenStream(ctx, r)
}

// DialClient opens an in-process connection to the client port. The connection is plain text even
// if the port uses TLS. The HTTP API uses it to reach its node.
func (n *Node) DialClient(ctx context.Context) (net.Conn, error) {
	conn, err := n.inProcess.DialContext(ctx)
	if err != nil {
		return nil, &hawser.Error{Code: hawser.CodeUnavailable, Op: "connect", Key: n.id, Msg: "this node has stopped", Err: err}
	}
	return conn, nil
}

// LocalCalls returns a call option for connections from [Node.DialClient]. With it, the Go client
// runs unary calls on the caller's goroutine. The node checks and counts them like any other call.
func (n *Node) LocalCalls() grpc.CallOption { return n.muxServer.Local(n.inProcess.Addr()) }

// LargeStates returns the node's memory for large states, which the HTTP API shares with the node's
// rebuilds.
func (n *Node) LargeStates() *flowcontrol.Memory { return n.gate.Memory() }
