// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/aged"
)

// Claim: a handle that has found an agent deleted can create it again, even if the first attempt of
// its save never arrives and the agent had more versions than the idempotency window.
func TestSave_RetryRecreatesADeletedAgent(t *testing.T) {
	withCluster(t, func(t *testing.T, c testCluster) {
		t.Helper()
		other := c.join("other").Agent("a")
		for range hawser.IdempotencyWindow + 1 {
			save(t, other)
		}
		if err := other.Delete(t.Context()); err != nil {
			t.Fatal(err)
		}

		var saves atomic.Int64
		withoutMux := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
			if desc.ClientStreams {
				return nil, status.Error(codes.Unimplemented, "send each call alone")
			}
			return open(ctx, desc, conn, method, options...)
		}
		dropFirstSave := func(ctx context.Context, method string, req, resp any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
			if method == hawserv1.State_Save_FullMethodName && saves.Add(1) == 1 {
				// Reach the node with a method that it rejects, so that the client must assume that the save was sent.
				_ = invoke(ctx, method+"Unknown", req, resp, conn, options...)
				return status.Error(codes.Unavailable, "connection reset by peer")
			}
			return invoke(ctx, method, req, resp, conn, options...)
		}
		faulty := must[*client.Client](t)(client.Dial(client.Config{
			Endpoints: []string{c.cluster.Endpoint(0)},
			DialOptions: []grpc.DialOption{
				grpc.WithContextDialer(new(cuttableLink).dial), grpc.WithChainStreamInterceptor(withoutMux), grpc.WithChainUnaryInterceptor(dropFirstSave),
			},
		}))
		defer func() { _ = faulty.Close() }()

		a := faulty.Agent("a")
		_, err := a.Restore(t.Context())
		wantError(t, err, hawser.ErrNotFound)
		v, err := a.Save(t.Context(), []byte("again"))
		wantNumber(t, v, err, aged.Version(hawser.IdempotencyWindow+3))
		if saves.Load() != 2 {
			t.Errorf("the save took %d attempts, want 2", saves.Load())
		}
	})
}
