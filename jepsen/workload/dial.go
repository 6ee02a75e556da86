// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/yield"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Dial connects a workload client, and records its lease renewals. It retries until the client has
// reached the cluster under test. The endpoints may include a node of another cluster, and a client
// that reaches that node first binds to the wrong cluster and finds nothing there.
func Dial(
	ctx context.Context, r *history.Recorder, site Site, w Workload, id int, endpoints []string, more ...grpc.DialOption,
) (*client.Client, error) {
	renewing := &renewals{recorder: r, workload: w.Name(), id: id, leases: map[hawser.LeaseID]opened{}}
	options := slices.Concat(site.Through(id), renewing.options(), headerOptions(), groupOptions(id), resendOptions(), more)
	cfg := client.Config{
		Endpoints: endpoints, Instance: "client-" + strconv.Itoa(id), Namespace: site.Namespace, Files: site.Files, DialOptions: options,
	}
	for {
		conn, err := client.Dial(cfg)
		if err != nil {
			return nil, err
		}
		if s, err := conn.Cluster().Status(ctx); err == nil {
			if s.ClusterID == site.Cluster {
				return conn, nil
			}
			// On a busy machine the other cluster would always respond first, and the repeated TLS
			// handshakes would keep the machine busy.
			cfg.Cluster = site.Cluster
		}
		_ = conn.Close()
		if !async.Sleep(ctx, 100*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}

// DialNode returns a client that contacts only one node and caches no states, so its stale reads
// return that node's own data.
func DialNode(site Site, endpoint string) (*client.Client, error) {
	return client.Dial(client.Config{
		Endpoints: []string{endpoint}, Instance: Instance(), Namespace: site.Namespace, Files: site.Files, MaxCachedBytes: -1,
		DialOptions: []grpc.DialOption{site.Only(Harness, endpoint), yield.OnRetry()},
	})
}

// Harness is the client ID of connections that belong to no workload client.
const Harness = -100

// Instance returns a new instance name. The default name contains the process ID, which a seed
// cannot reproduce.
func Instance() string { return "harness-" + rand.Text() }

// connect opens a connection for the client id.
func (s Site) connect(ctx context.Context, id int, network, address string) (net.Conn, error) {
	if s.Connect != nil {
		return s.Connect(ctx, id, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// Through returns the dial options that connect the client with the given ID through the site's
// network.
func (s Site) Through(id int) []grpc.DialOption {
	if s.Connect == nil {
		return nil
	}
	return []grpc.DialOption{yield.OnRetry(), grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		return s.Connect(ctx, id, address)
	})}
}

// Only returns an option that restricts the client id to one node. Otherwise a client with one
// endpoint learns the leader from the first response, and sends even stale reads there.
func (s Site) Only(id int, endpoint string) grpc.DialOption {
	return grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		if address != endpoint {
			return nil, fmt.Errorf("not dialing %s: this client uses only %s", address, endpoint)
		}
		return s.connect(ctx, id, "tcp", address)
	})
}
