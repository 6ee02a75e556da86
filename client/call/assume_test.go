// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser/client/call"
)

// cuttable is a listener whose connections can be cut.
type cuttable struct {
	net.Listener

	mu    sync.Mutex
	conns []net.Conn
}

func (c *cuttable) Accept() (net.Conn, error) {
	conn, err := c.Listener.Accept()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns = append(c.conns, conn)
	return conn, err
}

func (c *cuttable) cut() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		_ = conn.Close()
	}
}

// Claim: a non-idempotent call is not retried if its connection breaks after execution, or if its
// response is too large. It is retried if there was no connection.
func TestUnaryInterceptor_CarriedOut(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	listener := &cuttable{Listener: l}
	var done atomic.Int64
	var breaks atomic.Bool
	server := grpc.NewServer(grpc.UnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		if done.Add(1); breaks.Load() {
			listener.cut()
			<-ctx.Done()
		}
		return &healthpb.HealthCheckResponse{Status: healthpb.HealthCheckResponse_SERVING}, nil
	}))
	healthpb.RegisterHealthServer(server, healthpb.UnimplementedHealthServer{})
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	var refusals atomic.Int64
	ask := func(opts ...grpc.DialOption) error {
		done.Store(0)
		conn, err := grpc.NewClient("passthrough:///"+l.Addr().String(), append(opts, grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithUnaryInterceptor(policy(t, quick).UnaryInterceptor(nil)),
			grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
				if refusals.Add(-1) >= 0 {
					return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
				}
				return new(net.Dialer).DialContext(ctx, "tcp", addr)
			}))...)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, err = healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{})
		return err
	}
	breaks.Store(true)
	if err := ask(); done.Load() != 1 || err == nil {
		t.Errorf("its connection breaks: carried out %d times, %v", done.Load(), err)
	}
	breaks.Store(false)
	if err := ask(grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1))); done.Load() != 1 || err == nil {
		t.Errorf("its answer is too large: carried out %d times, %v", done.Load(), err)
	}
	refusals.Store(1)
	var failed *call.Error
	if err := ask(); done.Load() != 1 && (!errors.As(err, &failed) || failed.Attempts <= 1) {
		t.Errorf("its connection is refused at first: carried out %d times, %v, %v", done.Load(), err, status.Code(err))
	}
}

// Claim: each target has its own retry budget.
func TestDo_BudgetOfEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := policy(t)
		var answered atomic.Int64
		var all sync.WaitGroup
		for i := range 30 {
			all.Go(func() {
				busy := 2
				if _, err := call.Do(t.Context(), p, fmt.Sprint("agent-", i), func(context.Context) (int, error) {
					if busy--; busy >= 0 {
						return 0, call.Transient(errBroken)
					}
					return 0, nil
				}); err == nil {
					answered.Add(1)
				}
			})
		}
		all.Wait()
		if answered.Load() != 30 {
			t.Errorf("%d of 30 calls succeeded", answered.Load())
		}
	})
}

// Claim: a target can override settings, and inherits the rest from the policy.
func TestConfig_Targets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := policy(t, func(c *call.Config) {
			c.Attempts, c.Timeout = 2, time.Second
			c.Targets = map[string]call.Config{"model": {Attempts: 3}}
		})
		for name, want := range map[string]int{"model": 3, "other": 2} {
			attempts := 0
			_, err := call.Do(t.Context(), p, name, func(ctx context.Context) (int, error) {
				attempts++
				<-ctx.Done()
				return 0, ctx.Err()
			}, call.Idempotent())
			if attempts != want || !errors.Is(err, call.ErrTimeout) {
				t.Errorf("%s: %d attempts, %v", name, attempts, err)
			}
		}
	})
	if _, err := call.New(call.Config{Targets: map[string]call.Config{"model": {Attempts: -1}}}); err == nil {
		t.Error("nonsense for one target is not refused")
	}
}
