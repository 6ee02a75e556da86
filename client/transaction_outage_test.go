// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"errors"
	"path"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: an outage during the wait for the id of an aborted transaction is reported as an outage.
func TestTransact_OutageWhileTheIDIsInUse(t *testing.T) {
	failLookups := func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if path.Base(method) == "ShowTransaction" {
			return status.Error(codes.Unavailable, "the connection broke")
		}
		return invoke(ctx, method, req, reply, conn, opts...)
	}
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c, err := simtest.Client(client.Config{Endpoints: []string{cluster.Endpoint(0)}, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(failLookups)}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Agent("absent").Save(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		txn := client.Txn{ID: "order", Once: true, Participants: []client.TxnTask{{Agent: "absent"}}}
		for _, want := range []error{hawser.ErrTxnAborted, hawser.ErrUnavailable} {
			if _, err := c.Transact(t.Context(), txn); !errors.Is(err, want) {
				t.Fatalf("got %v, want %v", err, want)
			}
		}
	})
}
