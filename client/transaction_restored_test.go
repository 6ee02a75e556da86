// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// outdatedClient returns a client that last heard of the cluster's previous generation.
func outdatedClient(t *testing.T, endpoint string) *client.Client {
	t.Helper()
	isRestored := make(chan struct{})
	backdate := func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		err := invoke(ctx, method, req, reply, conn, opts...)
		select {
		case <-isRestored:
		default:
			if m, ok := reply.(interface{ GetHeader() *hawserv1.Header }); ok && err == nil {
				m.GetHeader().Generation--
			}
		}
		return err
	}
	c := must[*client.Client](t)(simtest.Client(client.Config{
		Endpoints: []string{endpoint}, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(backdate)},
	}))
	t.Cleanup(func() { _ = c.Close() })
	must[client.Status](t)(c.Cluster().Status(t.Context()))
	close(isRestored)
	return c
}

// Claim: a new transaction commits even if it is its client's first call after a restore. A
// transaction with a Deadline may have begun before the restore, so its call reports the restore.
func TestTransact_FirstCallAfterARestore(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		own := must[*client.Claim](t)(cluster.Client().Agent("till").Claim(t.Context()))
		var voter sync.WaitGroup
		defer voter.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		prepare := func(context.Context, client.TxnRequest) ([]byte, error) { return []byte("paid"), nil }
		voter.Go(func() { _ = own.Participate(ctx, client.Participant{Prepare: prepare}) })

		for _, test := range []struct {
			txn  client.Txn
			want error
		}{
			{client.Txn{ID: "new"}, nil},
			{client.Txn{ID: "once", Once: true}, nil},
			{client.Txn{ID: "resumed", Deadline: time.Now().Add(time.Minute)}, hawser.ErrWrongGeneration},
		} {
			test.txn.Participants = []client.TxnTask{{Agent: "till"}}
			if _, err := outdatedClient(t, cluster.Endpoint(0)).Transact(ctx, test.txn); !errors.Is(err, test.want) {
				t.Errorf("%s: got %v, want %v", test.txn.ID, err, test.want)
			}
		}
	})
}
