// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simtest

import (
	"context"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
)

// Start is hawsertest.Start on the network of the bubble.
func Start(t testing.TB) *client.Client {
	t.Helper()
	return StartCluster(t, 1).Client()
}

// StartCluster is hawsertest.StartCluster on the network of the bubble.
func StartCluster(t testing.TB, n int, options ...hawsertest.Option) *hawsertest.Cluster {
	t.Helper()
	return hawsertest.StartCluster(t, n, append(options, simulate)...)
}

// PrepareCluster is hawsertest.PrepareCluster on the network of the bubble.
func PrepareCluster(t testing.TB, n int, options ...hawsertest.Option) *hawsertest.Cluster {
	t.Helper()
	return hawsertest.PrepareCluster(t, n, append(options, simulate)...)
}

func simulate(cfg *cluster.Config) {
	if host := loopback.Load(); host != nil {
		cfg.Tuning.Ports = host
		cfg.Tuning.Raft.Commit = 50 * time.Millisecond // the default takes most of an idle cluster's processor time
	}
}

// Client is client.Dial on the network of the bubble.
func Client(cfg client.Config) (*client.Client, error) {
	cfg.DialOptions = withDialer(cfg.DialOptions)
	return client.Dial(cfg)
}

// Conn is grpc.NewClient on the network of the bubble.
func Conn(address string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient(address, withDialer(options)...)
}

func withDialer(options []grpc.DialOption) []grpc.DialOption {
	if loopback.Load() == nil {
		return options
	}
	dialer := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return dial(ctx, "tcp", address) })
	return append([]grpc.DialOption{dialer}, options...)
}

func dial(ctx context.Context, network, address string) (net.Conn, error) {
	return loopback.Load().DialContext(ctx, network, address)
}
