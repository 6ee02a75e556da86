// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package call_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"strings"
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

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/call"
)

// Claim: New rejects settings that are invalid or would make the library panic, and lists all of
// them.
func TestNew_Refuses(t *testing.T) {
	for name, cfg := range map[string]call.Config{
		"Attempts": {Attempts: -1}, "Delay": {Delay: -1}, "MaxDelay": {Delay: time.Hour}, "Factor": {Factor: 0.5}, "Timeout": {Timeout: -1},
		"Rate": {Rate: 2}, "RatePeriod": {RatePeriod: 5}, "OpenFor": {OpenFor: -1}, "Concurrent": {Concurrent: math.MaxUint}, "PerSecond": {PerSecond: 2e9},
		"Hedge": {Hedge: -1}, "RetryShare": {RetryShare: math.Inf(1)}, "MaxTargets": {MaxTargets: -1},
	} {
		if _, err := call.New(cfg); !errors.Is(err, hawser.ErrInvalid) || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
	}
	nan := math.NaN()
	_, err := call.New(call.Config{Factor: nan, Rate: nan, RetryShare: nan})
	if !errors.Is(err, hawser.ErrInvalid) {
		t.Fatalf("not a number: %v", err)
	}
	for _, name := range []string{"Factor", "Rate", "RetryShare"} {
		if !strings.Contains(err.Error(), name+" is NaN") {
			t.Errorf("%s is not named: %v", name, err)
		}
	}
}

// Claim: a policy works with the smallest and largest valid settings.
func TestNew_Edges(t *testing.T) {
	for name, cfg := range map[string]call.Config{
		"least": {
			Attempts: 1, Delay: 1, MaxDelay: 1, Factor: 1, Timeout: time.Hour, Failures: 1, Rate: math.SmallestNonzeroFloat64, RateOf: 1, RatePeriod: time.Millisecond,
			OpenFor: 1, Concurrent: 1, PerSecond: 1, MaxWait: math.MinInt64, Hedge: 1, RetryShare: math.SmallestNonzeroFloat64, MaxTargets: 2,
		},
		"most": {
			Attempts: 50, Delay: math.MaxInt64, MaxDelay: math.MaxInt64, Factor: math.Inf(1), Timeout: math.MaxInt64, Failures: math.MaxUint, Rate: 1, RateOf: math.MaxUint,
			RatePeriod: math.MaxInt64, OpenFor: math.MaxInt64, Concurrent: call.MaxConcurrent, PerSecond: 1e9, MaxWait: math.MaxInt64, Hedge: math.MaxInt64,
			RetryShare: 49, MaxTargets: math.MaxInt,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := policy(t, func(c *call.Config) { *c = cfg })
				if got, err := call.Do(t.Context(), p, "model", works, call.Idempotent()); got != 1 || err != nil {
					t.Errorf("%d, %v", got, err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if _, err := call.Do(ctx, p, "other", func(context.Context) (int, error) { return 0, call.Transient(errBroken) }, call.Idempotent()); !errors.Is(err, errBroken) {
					t.Error(err)
				}
			})
		})
	}
}

// Claim: a negative RetryShare disables retries, a RetryShare of Attempts-1 does not limit them,
// and a negative MaxWait disables waiting.
func TestConfig_SwitchedOff(t *testing.T) {
	for share, want := range map[float64]int{-1: 100, 4: 500} {
		synctest.Test(t, func(t *testing.T) {
			p := policy(t, func(c *call.Config) { c.RetryShare, c.Failures, c.Rate = share, math.MaxUint, -1 })
			calls := 0
			for range 100 {
				_, _ = call.Do(t.Context(), p, "model", func(context.Context) (int, error) {
					calls++
					return 0, call.Transient(errBroken)
				})
			}
			if calls != want {
				t.Errorf("a share of %v: %d attempts of 100 calls, want %d", share, calls, want)
			}
		})
	}
	synctest.Test(t, func(t *testing.T) {
		p := policy(t, func(c *call.Config) { c.Concurrent, c.MaxWait, c.Timeout = 1, -1, time.Second })
		go func() { _, _ = call.Do(t.Context(), p, "model", hangs) }()
		synctest.Wait()
		begin := time.Now()
		if _, err := call.Do(t.Context(), p, "model", works); !errors.Is(err, call.ErrFull) || time.Since(begin) != 0 {
			t.Errorf("%v after %v", err, time.Since(begin))
		}
		time.Sleep(time.Minute)
	})
}

// Claim: the number of tracked targets is bounded, and the least recently called target is evicted.
func TestPolicy_EvictsTargets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := policy(t, func(c *call.Config) { c.MaxTargets = 10 })
		for i := range 100 {
			for _, name := range []string{"often", fmt.Sprint(i)} {
				if _, err := call.Do(t.Context(), p, name, works); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
			}
		}
		if n := len(p.Targets()); n != 10 || targetOf(t, p, "often").Calls != 100 || targetOf(t, p, "99").Calls != 1 {
			t.Errorf("%d targets", n)
		}
	})
}

// Claim: a target is not evicted while its breaker is open, a call is in flight or in backoff, or a
// hedged attempt outlives its call. If no target can be evicted, new targets are rejected.
func TestPolicy_KeepsActiveTargets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := policy(t, one, hedged, func(c *call.Config) { c.MaxTargets, c.Concurrent, c.MaxWait, c.OpenFor = 2, 1, -1, time.Minute })
		breakOpen(t, p, "broken")
		time.Sleep(time.Second)
		var all sync.WaitGroup
		all.Go(func() { _, _ = call.Do(t.Context(), p, "busy", hangs) })
		synctest.Wait()
		if _, err := call.Do(t.Context(), p, "third", works); !errors.Is(err, call.ErrFull) {
			t.Errorf("nothing can be forgotten: %v", err)
		}
		if _, err := call.Do(t.Context(), p, "broken", works); !errors.Is(err, call.ErrOpen) {
			t.Errorf("a breaker was forgotten: %v", err)
		}
		if _, err := call.Do(t.Context(), p, "busy", works); !errors.Is(err, call.ErrFull) {
			t.Errorf("slots were forgotten: %v", err)
		}
		all.Wait()
		if _, err := call.Do(t.Context(), p, "third", works); err != nil {
			t.Errorf("another one can be forgotten: %v", err)
		}
		if _, err := call.Do(t.Context(), p, "broken", works); !errors.Is(err, call.ErrOpen) {
			t.Errorf("a breaker was forgotten: %v", err)
		}
		time.Sleep(time.Minute)
		if _, err := call.Do(t.Context(), p, "fourth", works); err != nil {
			t.Errorf("the breaker's time is over: %v", err)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		p := policy(t, func(c *call.Config) { c.MaxTargets = 1 })
		paused := make(chan struct{})
		go func() {
			defer close(paused)
			_, _ = call.Do(t.Context(), p, "model", func(context.Context) (int, error) { return 0, call.Transient(errBroken) })
		}()
		synctest.Wait()
		if _, err := call.Do(t.Context(), p, "other", works); !errors.Is(err, call.ErrFull) {
			t.Errorf("beside a call in a pause: %v", err)
		}
		<-paused
	})
	synctest.Test(t, func(t *testing.T) {
		p := policy(t, hedged, func(c *call.Config) { c.MaxTargets = 1 })
		f, _ := slowly(time.Second, nil, works)
		_, err := call.Do(t.Context(), p, "model", func(ctx context.Context) (int, error) { return f(context.WithoutCancel(ctx)) }, call.Idempotent())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := call.Do(t.Context(), p, "other", works); !errors.Is(err, call.ErrFull) {
			t.Errorf("beside an attempt that outlives its call: %v", err)
		}
		time.Sleep(time.Second)
		if _, err := call.Do(t.Context(), p, "other", works); err != nil {
			t.Errorf("after it: %v", err)
		}
	})
}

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
func TestUnaryInterceptor_NoRetryAfterExecution(t *testing.T) {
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
