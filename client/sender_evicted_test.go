// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Claim: if a session is evicted between two attempts of one Send, the caller's retries stay in that
// session and fail.
func TestSender_EvictedDuringASend(t *testing.T) {
	attempts := map[string]int{} // by session
	evict := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		send, ok := req.(*hawserv1.SendRequest)
		if !ok {
			return invoke(ctx, method, req, reply, cc, opts...)
		}
		session := string(send.GetSession())
		attempts[session]++
		if attempts[session] > 1 {
			return wire.ToStatus(&hawser.Error{Code: hawser.CodeRefused, Reason: hawser.ReasonSessionEvicted}, wire.Leader{})
		}
		if err := invoke(ctx, method, req, reply, cc, opts...); err != nil {
			return err
		}
		return status.Error(codes.Unavailable, "connection reset by peer")
	}
	c, err := client.Dial(client.Config{
		Endpoints:   []string{hawsertest.StartCluster(t, 1).Endpoint(0)},
		DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(evict)},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if _, err := c.Agent("a").Save(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	sender := c.Sender()
	for range 3 {
		_, err := sender.Send(t.Context(), "a", nil)
		if hawser.CodeOf(err) != hawser.CodeRequestExpired || hawser.ReasonOf(err) != hawser.ReasonSessionEvicted {
			t.Fatalf("got %v, want request_expired with the reason session_evicted", err)
		}
	}
	if len(attempts) != 1 {
		t.Errorf("the message was sent in %d sessions, want 1", len(attempts))
	}
}
