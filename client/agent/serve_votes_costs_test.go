// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// countingCalls returns options with which a client adds its calls and streams to calls. It omits the
// renewals of leases, which depend on time and not on transfers.
func countingCalls(calls *atomic.Int64) []grpc.DialOption {
	count := func(method string) {
		if !strings.Contains(method, "KeepAlive") {
			calls.Add(1)
		}
	}
	unary := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		count(method)
		return invoke(ctx, method, req, reply, cc, opts...)
	}
	stream := func(ctx context.Context, d *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		count(method)
		return open(ctx, d, cc, method, opts...)
	}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream)}
}

// Claim: a transfer between two sleeping agents takes at most eight calls. With 16 callers, it takes at most
// one log entry.
func TestServe_CostsOfATransfer(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		const callers, each = 16, 10
		nodes := simtest.StartCluster(t, 3, simtest.InMemory) // in virtual time, only replication lets commands share entries
		var calls atomic.Int64
		c, err := simtest.Client(client.Config{Endpoints: []string{nodes.Endpoint(nodes.Leader())}, DialOptions: countingCalls(&calls)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		for i := range 2 * callers * each {
			saveFirst(t, c, fmt.Sprint("chat/", i))
		}
		var s agent.Service[tally]
		hears(&s.Config)
		serve(t, c, s, hear)
		transfer := func(caller int, pause time.Duration) {
			for i := range each {
				payer := 2 * (caller*each + i)
				if err := transactAll(t.Context(), c, "paid", fmt.Sprint("chat/", payer), fmt.Sprint("chat/", payer+1)); err != nil {
					t.Error(err)
				}
				time.Sleep(pause)
			}
		}
		const pause = 50 * time.Millisecond // completes the releases, and the next claim call
		transfer(0, pause)
		calls.Store(0)
		transfer(1, pause)
		t.Logf("%d calls for %d transfers", calls.Load(), each)
		if got := calls.Load(); got > 8*each {
			t.Errorf("got %d calls for %d transfers, want at most 8 each", got, each)
		}

		before := appliedIndex(t, c)
		var all sync.WaitGroup
		for i := range callers {
			all.Go(func() { transfer(i, 0) })
		}
		all.Wait()
		entries := appliedIndex(t, c) - before
		t.Logf("%d log entries for %d transfers", entries, callers*each)
		if entries > callers*each {
			t.Errorf("got %d log entries for %d transfers, want at most 1 each", entries, callers*each)
		}
	})
}

func appliedIndex(t *testing.T, c *client.Client) uint64 {
	t.Helper()
	status, err := c.Cluster().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return status.AppliedIndex
}
