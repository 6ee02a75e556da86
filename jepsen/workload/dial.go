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
	"github.com/hawserdb/hawser/jepsen/history"
)

// Dial returns the connection of a client of a workload, whose renewals of leases
// are recorded. It waits until the client has met its cluster: one that meets nobody but the
// node of another cluster belongs there, and finds nothing.
func Dial(
	ctx context.Context, r *history.Recorder, site Site, w Workload, id int, endpoints []string, more ...grpc.DialOption,
) (*client.Client, error) {
	renewing := &renewals{recorder: r, workload: w.Name(), id: id, leases: map[hawser.LeaseID]opened{}}
	options := slices.Concat(site.Through(id), renewing.options(), showing(), more)
	for {
		conn, err := client.Dial(client.Config{
			Endpoints: endpoints, Instance: "client-" + strconv.Itoa(id), Files: site.Files, DialOptions: options,
		})
		if err != nil {
			return nil, err
		}
		if s, err := conn.Cluster().Status(ctx); err == nil && s.ClusterID == site.Cluster {
			return conn, nil
		}
		_ = conn.Close()
		if !async.Sleep(ctx, 100*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}

// DialNode returns a connection to one node, which goes to no other and keeps no copies
// of states: what it reads that may be stale is what the node itself has.
func DialNode(site Site, endpoint string) (*client.Client, error) {
	return client.Dial(client.Config{
		Endpoints: []string{endpoint}, Instance: Instance(), Files: site.Files, MaxCachedBytes: -1, DialOptions: []grpc.DialOption{site.Only(Harness, endpoint)},
	})
}

// Harness is the id of connections that belong to no client of a workload.
const Harness = -100

// Instance returns a new name for a client. The default name has the process id, which no seed repeats.
func Instance() string { return "harness-" + rand.Text() }

// connect opens a connection of the client id.
func (s Site) connect(ctx context.Context, id int, network, address string) (net.Conn, error) {
	if s.Connect != nil {
		return s.Connect(ctx, id, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// Through returns the options with which the client id uses the site's network.
func (s Site) Through(id int) []grpc.DialOption {
	if s.Connect == nil {
		return nil
	}
	return []grpc.DialOption{grpc.WithStatsHandler(yielding{}), grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		return s.Connect(ctx, id, address)
	})}
}

// Only keeps the client id at one node. Without it a client that is given one endpoint learns
// from the first answer who leads, and asks the leader too, also for what may be stale.
func (s Site) Only(id int, endpoint string) grpc.DialOption {
	return grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		if address != endpoint {
			return nil, fmt.Errorf("%s is not asked: this client is one of %s alone", address, endpoint)
		}
		return s.connect(ctx, id, "tcp", address)
	})
}
