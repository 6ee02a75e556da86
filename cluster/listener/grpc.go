// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package listener

import (
	"context"
	"errors"
	"net"

	"google.golang.org/grpc"
)

// grpcServer is a gRPC server with a goroutine for each of its listeners.
type GRPCServer struct {
	server *grpc.Server
	done   []chan error
}

// ServeGRPC starts serving on each listener and returns at once.
func ServeGRPC(server *grpc.Server, listeners ...net.Listener) *GRPCServer {
	g := &GRPCServer{server: server}
	for _, l := range listeners {
		done := make(chan error, 1)
		g.done = append(g.done, done)
		go func() { done <- server.Serve(l) }()
	}
	return g
}

// close lets running calls end within ctx, then cuts them off, and joins.
func (g *GRPCServer) Close(ctx context.Context) error {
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
