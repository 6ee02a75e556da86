// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"errors"
	"path"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

const streamDuration = 6 * time.Second

// slowlyEnding delays the end of a stream, as a slow connection would.
type slowlyEnding struct{ grpc.ClientStream }

func (s slowlyEnding) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if err != nil {
		time.Sleep(streamDuration)
	}
	return err
}

func slowRestores(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := open(ctx, desc, conn, method, opts...)
	if err != nil || path.Base(method) != "Restore" {
		return stream, err
	}
	return slowlyEnding{stream}, nil
}

// Claim: the end of a long stream does not set the client's clock back, so the next transaction gets
// its whole timeout.
func TestClock_IgnoresTheEndOfAStream(t *testing.T) {
	expire := func(ctx context.Context, c *client.Client, timeout time.Duration) (hawser.TxnInfo, error) {
		info, err := c.Transact(ctx, client.Txn{Participants: []client.TxnTask{{Agent: "absent"}}, Timeout: timeout})
		if errors.Is(err, hawser.ErrTxnAborted) {
			return info, nil
		}
		return info, err
	}
	streams := map[string]func(context.Context, *client.Client) error{
		"transaction": func(ctx context.Context, c *client.Client) error {
			_, err := expire(ctx, c, streamDuration)
			return err
		},
		"restore": func(ctx context.Context, c *client.Client) error {
			_, err := c.Agent("absent").Restore(ctx)
			return err
		},
		"watch": func(ctx context.Context, c *client.Client) error {
			for _, err := range c.Watch(ctx) {
				time.Sleep(streamDuration)
				return err
			}
			return errors.New("the watch yields nothing")
		},
	}
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c, err := simtest.Client(client.Config{
			Endpoints: []string{cluster.Endpoint(0)}, DialOptions: []grpc.DialOption{grpc.WithChainStreamInterceptor(slowRestores)},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Agent("absent").Save(t.Context(), []byte("state")); err != nil {
			t.Fatal(err)
		}
		for name, stream := range streams {
			if err := stream(t.Context(), c); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			info, err := expire(t.Context(), c, hawser.DefaultTxnTimeout)
			if err != nil {
				t.Fatalf("after a %s: %v", name, err)
			}
			if got := info.DeadlineAt.Sub(info.BegunAt).Round(time.Second); got != hawser.DefaultTxnTimeout {
				t.Errorf("after a %s, a transaction gets %v, want %v", name, got, hawser.DefaultTxnTimeout)
			}
		}
	})
}
