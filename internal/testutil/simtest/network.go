// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simtest

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
)

// Start is like hawsertest.Start, but uses the simulated network of [Run] and the option
// [InMemory].
func Start(t testing.TB) *client.Client {
	t.Helper()
	return StartCluster(t, 1, InMemory).Client()
}

// StartCluster is like hawsertest.StartCluster, but uses the simulated network of [Run].
func StartCluster(t testing.TB, n int, options ...hawsertest.Option) *hawsertest.Cluster {
	t.Helper()
	return hawsertest.StartCluster(t, n, append(options, simulate)...)
}

// PrepareCluster is like hawsertest.PrepareCluster, but uses the simulated network of [Run].
func PrepareCluster(t testing.TB, n int, options ...hawsertest.Option) *hawsertest.Cluster {
	t.Helper()
	return hawsertest.PrepareCluster(t, n, append(options, simulate)...)
}

// InMemory is an option that gives each node a simulated disk and small caches, so that it starts
// faster and never waits for fsync. The test cannot access or wipe the node's files.
func InMemory(cfg *cluster.Config) {
	cfg.Tuning.FS = simdisk.New(0).FS()
	cfg.Tuning.Retention.SegmentBytes = 1 << 20
	cfg.Tuning.CacheBytes, cfg.Tuning.MemTableBytes = 4<<20, 4<<20
}

// Alone is an option for a single node that runs in real time. The node elects itself immediately
// instead of after at least half a second.
func Alone(cfg *cluster.Config) {
	cfg.Tuning.Raft = consensus.Timeouts{Heartbeat: 20 * time.Millisecond, Lease: 20 * time.Millisecond}
}

func simulate(cfg *cluster.Config) {
	if host := loopback.Load(); host != nil {
		cfg.Tuning.Ports = host
		cfg.Tuning.Raft.Commit = 50 * time.Millisecond // the default uses most of an idle cluster's CPU time
	}
}

// Client is like client.Dial, but uses the simulated network of [Run].
func Client(cfg client.Config) (*client.Client, error) {
	cfg.DialOptions = withDialer(cfg.DialOptions)
	return client.Dial(cfg)
}

// Conn is like grpc.NewClient, but uses the simulated network of [Run].
func Conn(address string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient(address, withDialer(options)...)
}

func withDialer(options []grpc.DialOption) []grpc.DialOption {
	if loopback.Load() == nil {
		return options
	}
	dialer := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return DialContext(ctx, "tcp", address) })
	return append([]grpc.DialOption{dialer}, options...)
}

// DialContext is like net.Dialer.DialContext, but uses the simulated network of [Run].
func DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if host := loopback.Load(); host != nil {
		return host.DialContext(ctx, network, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// Serve serves HTTP on the simulated network of [Run] until the test ends, and returns the server's
// URL.
func Serve(t testing.TB, handler http.Handler) string {
	t.Helper()
	listen := new(net.ListenConfig).Listen
	if host := loopback.Load(); host != nil {
		listen = host.Listen
	}
	l, err := listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}}
	server.Start()
	t.Cleanup(server.Close)
	return server.URL
}
