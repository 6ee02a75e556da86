// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// With one endpoint, the client waits for a slow response. With several, it tries another endpoint.
func TestRoute_AttemptTimeoutNeedsAnotherEndpoint(t *testing.T) {
	slow := func(ctx context.Context, call fakecluster.Call) (any, error) {
		select {
		case <-time.After(3 * time.Second):
			return call.Execute()
		case <-ctx.Done():
			return fakecluster.Hang(ctx, call)
		}
	}
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 1)
		var v visits
		cluster.SetFault(v.around(slow))
		save(t, c.Agent("a"))
		if n := len(v.take()); n != 1 {
			t.Errorf("%d attempts at the only node", n)
		}
	})
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		cluster.SetFault(fakecluster.Script("Save", slow))
		if took := elapsed(func() { save(t, c.Agent("a")) }); took < 500*time.Millisecond || took > 600*time.Millisecond {
			t.Errorf("went on after %v", took)
		}
	})
}

// The attempt timeout grows, so a response that is slower than the first timeout eventually
// arrives.
func TestRoute_AttemptTimeGrows(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		save(t, c.Agent("a"))
		cluster.SetFault(func(ctx context.Context, call fakecluster.Call) (any, error) {
			select {
			case <-time.After(1800 * time.Millisecond):
				return call.Execute()
			case <-ctx.Done():
				return fakecluster.Hang(ctx, call)
			}
		})
		if _, err := c.Agent("a").Show(t.Context()); err != nil {
			t.Errorf("a slow read: %v", err)
		}
	})
}

// Claim: the client waits for a slow Impact query instead of restarting it on another node. On a
// long history, the query can take a loaded node more than a second.
func TestImpact_IsAskedOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		a := c.Agent("a")
		save(t, a)
		var seen visits
		cluster.SetFault(seen.around(func(ctx context.Context, call fakecluster.Call) (any, error) {
			select {
			case <-time.After(2400 * time.Millisecond):
				return call.Execute()
			case <-ctx.Done():
				return fakecluster.Hang(ctx, call)
			}
		}))
		if _, err := c.Impact(t.Context(), hawser.VersionRef{Agent: a.ID(), Number: aged.Version(1)}); err != nil {
			t.Error(err)
		}
		if n := len(seen.take()); n != 1 {
			t.Errorf("%d nodes were asked", n)
		}
	})
}

// Cancellation ends a call at every stage: before sending, while connecting, while waiting for the
// response, and during the backoff.
func TestCall_CancellationAtEachStage(t *testing.T) {
	for name, tc := range map[string]struct {
		arrange func(cluster *fakecluster.Cluster)
		after   time.Duration
		unknown bool
	}{
		"before":     {func(*fakecluster.Cluster) {}, 0, false},
		"connecting": {func(c *fakecluster.Cluster) { c.Blackhole(0, true); c.Blackhole(1, true); c.Blackhole(2, true) }, 100 * time.Millisecond, false},
		"awaiting":   {func(c *fakecluster.Cluster) { c.SetFault(fakecluster.Hang) }, 100 * time.Millisecond, true},
		"backoff":    {func(c *fakecluster.Cluster) { c.Lead(-1) }, 5 * time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				cluster, c := start(t, 3)
				tc.arrange(cluster)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if tc.after == 0 {
					cancel()
				} else {
					time.AfterFunc(tc.after, cancel)
				}
				var err error
				took := elapsed(func() { _, err = c.Agent("a").Save(ctx, []byte("x")) })
				wantError(t, err, context.Canceled)
				if unknown := errors.Is(err, hawser.ErrOutcomeUnknown); unknown != tc.unknown || took != tc.after {
					t.Errorf("after %v: %v", took, err)
				}
				if !tc.unknown {
					wantError(t, err, hawser.ErrCanceled)
				}
			})
		})
	}
}

// Canceled calls do not steer other calls away from the leader.
func TestRoute_CancellationIsNoFailure(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		cluster.Lead(1)
		a := c.Agent("a")
		for range 3 { // save a few times, so that the client learns which node is the leader
			save(t, a)
		}
		for range 5 {
			cluster.SetFault(fakecluster.Hang)
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(50*time.Millisecond, cancel)
			_, err := c.Agent("b").Save(ctx, []byte("x"))
			wantError(t, err, context.Canceled)
			var v visits
			cluster.SetFault(v.around(fakecluster.Pass))
			save(t, a)
			if at := v.take(); len(at) != 1 || at[0] != 1 {
				t.Errorf("the next call went to %v, the leader is 1", at)
			}
		}
	})
}

// If nodes reject a call until it times out, the error includes the reason for the last rejection.
func TestCall_ReportsLastRejection(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 1)
		overloaded := fakecluster.Refuse(hawser.CodeOverloaded)
		cluster.SetFault(fakecluster.Script("Save", overloaded, overloaded, fakecluster.Refuse(hawser.CodeDeadline), func(ctx context.Context, call fakecluster.Call) (any, error) {
			<-ctx.Done()
			return fakecluster.Refuse(hawser.CodeDeadline)(ctx, call)
		}))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Agent("a").Save(ctx, []byte("x"))
		wantError(t, err, hawser.ErrOverloaded)
	})
}

// Close ends in-flight calls, and reports their outcomes accurately.
func TestClient_Close(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		cluster.SetFault(fakecluster.Hang)
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err := c.Agent("a").Save(t.Context(), []byte("x"))
			wantUnknown(t, err)
		})
		wg.Go(func() {
			_, err := c.Agent("b").Restore(t.Context())
			wantError(t, err, hawser.ErrCanceled)
		})
		synctest.Wait()
		for range 2 {
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		}
		wg.Wait()
		_, err := c.Agent("a").Save(t.Context(), []byte("x"))
		wantError(t, err, hawser.ErrCanceled)
		wantError(t, c.Ready(t.Context()), hawser.ErrCanceled)
	})
}

// Ready waits for a leader, and reports why it gave up.
func TestClient_Ready(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 3)
		cluster.Lead(-1)
		var err error
		for range 20 { // repeat, because the timeout may expire either during an attempt or between two attempts
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			err = c.Ready(ctx)
			cancel()
			wantError(t, err, hawser.ErrUnavailable)
			wantError(t, err, context.DeadlineExceeded)
			if !strings.Contains(err.Error(), "is not ready: ") {
				t.Errorf("it does not say what the nodes answered: %v", err)
			}
		}
		time.AfterFunc(20*time.Second, func() { cluster.Lead(2) })
		if took := elapsed(func() { err = c.Ready(t.Context()) }); err != nil || took < 20*time.Second || took > 21*time.Second {
			t.Errorf("ready after %v: %v", took, err)
		}
	})
}

func TestDial_RejectsInvalidConfig(t *testing.T) {
	for name, cfg := range map[string]client.Config{
		"no port":          {Endpoints: []string{"localhost"}},
		"no host":          {Endpoints: []string{":7420"}},
		"a URL":            {Endpoints: []string{"http://localhost:7420/"}},
		"empty":            {Endpoints: []string{""}},
		"namespace":        {Namespace: "Über"},
		"negative timeout": {RequestTimeout: -1},
		"long instance":    {Instance: string(make([]byte, hawser.MaxInstance+1))},
	} {
		if _, err := client.Dial(cfg); !errors.Is(err, hawser.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
	c, err := client.Dial(client.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if c.Namespace() != hawser.DefaultNamespace || c.Instance() == "" {
		t.Errorf("namespace %q, instance %q", c.Namespace(), c.Instance())
	}
	_ = c.Close()
}
