// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

const linkDelay = 10 * time.Millisecond

// distantConn delays each read and each write by linkDelay.
type distantConn struct{ net.Conn }

func (c distantConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	time.Sleep(linkDelay)
	return n, err
}

func (c distantConn) Write(b []byte) (int, error) {
	time.Sleep(linkDelay)
	return c.Conn.Write(b)
}

func distantClient(t *testing.T, endpoint string) *client.Client {
	t.Helper()
	dialer := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := simtest.DialContext(ctx, "tcp", address)
		return distantConn{conn}, err
	})
	c, err := simtest.Client(client.Config{Endpoints: []string{endpoint}, OnlyEndpoints: true, DialOptions: []grpc.DialOption{dialer}})
	if err == nil {
		err = c.Ready(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Claim: a worker that stops at any moment of a call, at any node, leaves no claim behind. The next
// worker gets its agents at once, and the stop counts as no failure.
func TestClaimDue_CanceledCallLeavesNoClaim(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := startWithQueues(t)
		var delivered, canceled int
		for node := range c.Size() {
			for stop := linkDelay / 4; stop < 8*linkDelay; stop += linkDelay {
				prefix := fmt.Sprint("chat-", node, "-", stop.Microseconds())
				saveDue(t, c.Client(), prefix+"/awake", nil, client.WakeAt(prefix, time.Unix(1, 0)))
				expireClaim(t, c, prefix, prefix+"/expired")
				request := client.DueRequest{Prefix: prefix, Max: 3, TTL: time.Hour}
				if stopWorkerAfter(t, distantClient(t, c.Endpoint(node)), request, stop) {
					delivered++
				} else {
					canceled++
				}
				claims, err := c.Client().ClaimDue(t.Context(), request)
				if err != nil || len(claims) != 2 || claims[0].Failures+claims[1].Failures != 1 {
					t.Fatalf("after a stop at %s at node %d, the next worker got %+v (%v)", stop, node, claims, err)
				}
			}
		}
		if delivered == 0 || canceled == 0 {
			t.Errorf("the stops do not cover a whole call: %d calls have ended, and %d were canceled", delivered, canceled)
		}
	})
}

// Claim: a worker that has lost all its connections stops at once, and opens none to release claims.
// A new connection would start a folder's node again.
func TestClaimDue_CanceledCallOpensNoConnection(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := startWithQueues(t)
		worker := distantClient(t, c.Endpoint(0))
		const stop = 5 * time.Second
		defer time.AfterFunc(stop/2, func() { c.Kill(0) }).Stop()
		began := time.Now()
		stopWorkerAfter(t, worker, client.DueRequest{Prefix: "chat", Max: 1, Wait: time.Minute}, stop)
		if delay := time.Since(began) - stop; delay != 0 {
			t.Errorf("the stop took %s", delay)
		}
	})
}

// expireClaim makes an agent due only because its claim has expired.
func expireClaim(t *testing.T, c *hawsertest.Cluster, prefix, name string) {
	t.Helper()
	saveDue(t, c.Client(), name, nil, client.WakeAt(prefix, time.Now().Add(time.Hour)))
	conn, err := simtest.Conn(c.Endpoint(0), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	lease := hawser.NewLeaseID()
	stream, err := hawserv1.NewQueuesClient(conn).ClaimDue(t.Context(), &hawserv1.ClaimDueRequest{
		Namespace: c.Client().Namespace(), Prefix: prefix, Agent: name, Instance: "dead", Leases: [][]byte{lease[:]}, Ttl: durationpb.New(hawser.MinTTL),
	})
	for err == nil {
		_, err = stream.Recv()
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	time.Sleep(4 * hawser.MinTTL)
}

// stopWorkerAfter cancels a worker's call after a delay, and closes the worker's client. It reports
// whether the call has returned its claims before.
func stopWorkerAfter(t *testing.T, worker *client.Client, r client.DueRequest, delay time.Duration) bool {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	defer time.AfterFunc(delay, cancel).Stop()
	claims, err := worker.ClaimDue(ctx, r)
	if err != nil && ctx.Err() == nil {
		t.Fatal(err)
	}
	for _, claim := range claims {
		if err := claim.Postpone(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
	}
	if err := worker.Close(); err != nil {
		t.Fatal(err)
	}
	return err == nil
}
