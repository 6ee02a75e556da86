// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// slowRenewals delays the responses to renewals.
type slowRenewals struct {
	by time.Duration
	// hasOpened, unless it is nil, lets only the first stream of renewals open.
	hasOpened *atomic.Bool
}

func (s slowRenewals) intercept(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if !strings.HasSuffix(method, "/KeepAlive") {
		return open(ctx, desc, conn, method, options...)
	}
	if s.hasOpened != nil && s.hasOpened.Swap(true) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	stream, err := open(ctx, desc, conn, method, options...)
	if err != nil {
		return nil, err
	}
	return slowStream{stream, s}, nil
}

// keepClaim checks that a client whose renewals are slow keeps a claim for ten TTLs.
func (s slowRenewals) keepClaim(t *testing.T, ttl time.Duration) {
	t.Helper()
	c, err := simtest.Client(client.Config{
		Endpoints:   []string{simtest.StartCluster(t, 1, simtest.InMemory).Endpoint(0)},
		DialOptions: []grpc.DialOption{grpc.WithChainStreamInterceptor(s.intercept)},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	own, err := c.Agent("a").Claim(t.Context(), client.TTL(ttl))
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(10 * ttl)
	if err := own.Err(); err != nil {
		t.Error(err)
	}
}

type slowStream struct {
	grpc.ClientStream
	slow slowRenewals
}

func (s slowStream) RecvMsg(m any) error {
	if err := s.ClientStream.RecvMsg(m); err != nil {
		return err
	}
	select {
	case <-time.After(s.slow.by):
	case <-s.Context().Done():
		return s.Context().Err()
	}
	return nil
}

// Claim: the timeout of renewals grows until a slow cluster can meet it. Method: responses take longer than
// the initial timeout and the wait for a late response together.
func TestClaim_LastsWhileRenewalsAreSlow(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) { slowRenewals{by: 3 * time.Second}.keepClaim(t, 15*time.Second) })
}

// Claim: a response that arrives after its renewal's timeout still keeps the claim.
func TestClaim_LastsWhileRenewalsAreLate(t *testing.T) {
	simtest.Run(t, func(t *testing.T) { slowRenewals{by: 1200 * time.Millisecond}.keepClaim(t, hawser.DefaultTTL) })
}

// cloggedStream is a stream that receives no response while a simulated large transfer occupies its
// connection.
type cloggedStream struct {
	grpc.ClientStream
	isClogged func() bool
	answered  func()
}

func (s cloggedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if s.isClogged() {
		<-s.Context().Done()
		return s.Context().Err()
	}
	if err == nil {
		s.answered()
	}
	return err
}

// Claim: the client keeps its claim while a transfer saturates its connection. Method: the test
// blocks the responses to renewals on the connection of a restore. The restore lasts until a
// renewal is answered on another connection.
func TestClaim_LastsWhileATransferFillsTheConnection(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		var full atomic.Pointer[grpc.ClientConn]
		renewed, tell := context.WithCancel(t.Context())
		defer tell()
		intercept := func(
			ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption,
		) (grpc.ClientStream, error) {
			if strings.HasSuffix(method, "/Restore") {
				full.Store(conn)
				select {
				case <-renewed.Done():
				case <-ctx.Done():
				}
			}
			stream, err := open(ctx, desc, conn, method, options...)
			if strings.HasSuffix(method, "/KeepAlive") && err == nil {
				stream = cloggedStream{stream, func() bool { return full.Load() == conn }, func() {
					if other := full.Load(); other != nil && other != conn {
						tell()
					}
				}}
			}
			return stream, err
		}
		c, err := simtest.Client(client.Config{
			Endpoints: []string{simtest.StartCluster(t, 1, simtest.InMemory).Endpoint(0)}, OnlyEndpoints: true, RequestTimeout: time.Minute,
			DialOptions: []grpc.DialOption{grpc.WithChainStreamInterceptor(intercept)},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		save(t, c.Agent("a"))
		own, err := c.Agent("a").Claim(t.Context(), client.TTL(30*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := own.Restore(t.Context()); err != nil || own.Err() != nil {
			t.Errorf("restore: %v; claim: %v", err, own.Err())
		}
	})
}

// Claim: a client that cannot open another stream in time continues with the stream that answered
// late. Method: no second stream opens, as in a process that is too busy for a handshake.
func TestClaim_LastsWhileNoOtherStreamOpens(t *testing.T) {
	longest := map[time.Duration]time.Duration{
		hawser.DefaultTTL: time.Second,
		10 * time.Second:  2400 * time.Millisecond,
		15 * time.Second:  2400 * time.Millisecond,
	}
	for ttl, limit := range longest {
		for delay := 600 * time.Millisecond; delay <= limit; delay += 300 * time.Millisecond {
			t.Run(fmt.Sprintf("%v of %v", delay, ttl), func(t *testing.T) {
				simtest.Run(t, func(t *testing.T) {
					slowRenewals{by: delay, hasOpened: new(atomic.Bool)}.keepClaim(t, ttl)
				})
			})
		}
	}
}
