// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package listener

import (
	"context"
	"errors"
	"net"

	"google.golang.org/grpc"
)

// GRPCServer runs a gRPC server with one goroutine per listener.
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

// Close lets calls in flight finish until ctx ends, and then cancels them. It waits for the serving
// goroutines.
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
		if err := <-done; !errors.Is(err, grpc.ErrServerStopped) { // ErrServerStopped means that Close ran before Serve
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
