// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// lister is a fake node without agents whose responses name the leader.
type lister struct {
	hawserv1.UnimplementedStateServer

	name, leader, leaderAddress string
	asked                       atomic.Int32
}

func (l *lister) Agents(context.Context, *hawserv1.AgentsRequest) (*hawserv1.AgentsResponse, error) {
	l.asked.Add(1)
	return &hawserv1.AgentsResponse{Header: &hawserv1.Header{Generation: 1, Term: 1, Node: l.name, Leader: l.leader, LeaderAddress: l.leaderAddress}}, nil
}

func serve(t *testing.T, l *lister) (address string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	hawserv1.RegisterStateServer(server, l)
	done := make(chan error)
	go func() { done <- server.Serve(listener) }()
	t.Cleanup(func() {
		server.Stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return listener.Addr().String()
}

// Claim: DialNode contacts only the given node. A normal client would also contact the leader that
// each response names, and would report the leader's data as the follower's.
func TestDialNode_AsksNoOther(t *testing.T) {
	leader := &lister{name: "a", leader: "a"}
	follower := &lister{name: "b", leader: "a", leaderAddress: serve(t, leader)}
	conn, err := workload.DialNode(workload.Site{}, serve(t, follower))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	for range 20 {
		for _, err := range conn.Agents(t.Context(), "", client.MinRevision(hawser.Revision(1))) {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	if f, l := follower.asked.Load(), leader.asked.Load(); f != 20 || l != 0 {
		t.Errorf("the node was asked %d times, and the leader %d times", f, l)
	}
}

// Claim: a client starts even if a node of another cluster always responds long before its own.
func TestDial_ForeignNodeIsFaster(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const foreignAddress = "127.0.0.1:1"
		own, foreign := fakecluster.Start(t, 3), fakecluster.Start(t, 1)
		foreign.Advertise(0, foreignAddress)
		site := workload.Site{Cluster: own.ID.String()}
		site.Connect = func(ctx context.Context, _ int, address string) (net.Conn, error) {
			if address == foreignAddress {
				return foreign.Dial(ctx, foreign.Endpoints()[0])
			}
			if !async.Sleep(ctx, 1800*time.Millisecond) {
				return nil, ctx.Err()
			}
			return own.Dial(ctx, address)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		endpoints := append([]string{foreignAddress}, own.Endpoints()...)
		conn, err := workload.Dial(ctx, nil, site, workload.All(nil, site)[0], 0, endpoints)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		status, err := conn.Cluster().Status(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if status.ClusterID != site.Cluster {
			t.Errorf("the client uses cluster %s, want %s", status.ClusterID, site.Cluster)
		}
	})
}
