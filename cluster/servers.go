// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/internal/rpc/mux"
)

const (
	// maxMessage is the largest message of a client, and streamWindow what a
	// stream may send ahead of it. A save with all that goes inline takes three
	// fifths of a message; what is longer is streamed.
	maxMessage   = 512 << 10
	streamWindow = 512 << 10
	// connWindow bounds the bytes that the streams of one connection send ahead together,
	// before the node has taken it off the line; it does not wait for any of
	// them to be read, so that none of them can hold up the others.
	connWindow = 4 << 20
	// maxAnswer is above the largest page of a list.
	maxAnswer = 4 << 20
	// maxClientStreams bounds the streams of a connection. Each claim that a
	// program waits for, each inbox and each watch is a stream, and a program has one
	// connection: if they filled it, its saves and renewals would wait for them.
	maxClientStreams = maxWatches + maxCalls
	// streamWorkers are goroutines that stay, with their stacks grown, from
	// call to call; calls beyond them get goroutines of their own.
	streamWorkers = 256
)

// grpcServer is a gRPC server with a goroutine for each of its listeners.
type grpcServer struct {
	server *grpc.Server
	done   []chan error
}

func serveGRPC(server *grpc.Server, listeners ...net.Listener) *grpcServer {
	g := &grpcServer{server: server}
	for _, l := range listeners {
		done := make(chan error, 1)
		g.done = append(g.done, done)
		go func() { done <- server.Serve(l) }()
	}
	return g
}

// close lets running calls end within ctx, then cuts them off, and joins.
func (g *grpcServer) close(ctx context.Context) error {
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		g.server.GracefulStop()
	}()
	select {
	case <-drained:
	case <-ctx.Done():
		g.server.Stop()
		<-drained
	}
	var errs []error
	for _, done := range g.done {
		if err := <-done; !errors.Is(err, grpc.ErrServerStopped) { // closed before it served
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// clientTLS returns the options that make the client port speak TLS, none
// where it is plain.
func (n *Node) clientTLS() ([]grpc.ServerOption, error) {
	if n.cfg.TLSCert == "" {
		return nil, nil
	}
	certificate, err := openCertificate(n.cfg, n.part("clients"))
	if err != nil {
		return nil, fmt.Errorf("client TLS: %w", err)
	}
	n.certificate = certificate
	return []grpc.ServerOption{grpc.Creds(outsideTLS{credentials.NewTLS(certificate.config(n.cfg.TLSClientRequired, "h2")), certificate})}, nil
}

// clientServer returns the server of the client port. It has goroutines from
// the start, which end only when it served and was stopped.
func (n *Node) clientServer(calls *callMetrics, secure ...grpc.ServerOption) *grpc.Server {
	admitted := &admission{limit: maxCalls, shortLimit: maxShortCalls, arrival: maxArrival}
	path := &service.Path{
		Service: n.service, Guard: n.guard, Log: n.log, Tracer: n.tracer,
		Limits: n.limits, Trail: n.trail, AwaitArchive: n.cfg.AwaitArchive,
		Observe: func(method string, code hawser.Code, took time.Duration) {
			calls.observe(method, code, took)
			n.trend.Observe(method, code, took)
		},
	}
	server := grpc.NewServer(append([]grpc.ServerOption{
		grpc.MaxRecvMsgSize(maxMessage),
		grpc.MaxSendMsgSize(maxAnswer),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
		grpc.MaxConcurrentStreams(maxClientStreams),
		grpc.MaxHeaderListSize(16 << 10),
		grpc.NumStreamWorkers(streamWorkers),
		grpc.ConnectionTimeout(5 * time.Second),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 30 * time.Second, Timeout: 10 * time.Second}),
		grpc.InTapHandle(admitted.tap),
		grpc.ChainUnaryInterceptor(admitted.unary, path.Unary),
		grpc.ChainStreamInterceptor(admitted.stream, path.Stream, admitted.shares()),
	}, secure...)...)
	n.exchanges = mux.NewServer(admitted, path.Unary)
	n.service.Register(server)
	n.service.Register(n.exchanges)
	hawserv1.RegisterWatchServer(server, n.service)
	hawserv1.RegisterCallsServer(server, n.exchanges)
	grpc_health_v1.RegisterHealthServer(server, n.grpcHealth)
	return server
}
