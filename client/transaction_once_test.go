// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"testing"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// withoutOnce removes the field that nodes before 0.6.0 ignore.
type withoutOnce struct{ grpc.ClientStream }

func (s withoutOnce) SendMsg(m any) error {
	if begin, ok := m.(*hawserv1.TransactRequest); ok {
		begin.OnceDeadline = nil
	}
	return s.ClientStream.SendMsg(m)
}

// Claim: a node that ignores Once causes the advice to upgrade, whatever the client has learned of the level.
func TestTransact_OnceAtAnOlderNode(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		older := func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			stream, err := open(ctx, desc, cc, method, opts...)
			return withoutOnce{stream}, err
		}
		c := must[*client.Client](t)(simtest.Client(client.Config{
			Endpoints:   []string{simtest.StartCluster(t, 1, simtest.InMemory).Endpoint(0)},
			DialOptions: []grpc.DialOption{grpc.WithChainStreamInterceptor(older)},
		}))
		defer c.Close()
		simtest.AwaitLevel(t, c)
		_, err := c.Transact(t.Context(), client.Txn{ID: "order", Once: true, Participants: []client.TxnTask{{Agent: "a"}}})
		if hawser.ReasonOf(err) != hawser.ReasonFeatureLevel {
			t.Error(err)
		}
	})
}
