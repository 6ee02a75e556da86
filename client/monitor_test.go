// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// nat carries a client's connections, and can forget them without closing them.
type nat struct {
	endpoints []string
	next      func(ctx context.Context, address string) (net.Conn, error)
	// roundTrip delays all that the client sends. A connection costs three of them, as with TLS.
	roundTrip time.Duration
	// connectTime is the additional duration of a dial.
	connectTime atomic.Int64
	// dials counts the connections. Those up to the number forgotten carry nothing.
	dials, forgotten atomic.Int64
}

func (n *nat) forget() { n.forgotten.Store(n.dials.Load()) }

func (n *nat) client(t *testing.T, endpoints ...string) *client.Client {
	t.Helper()
	n.endpoints = endpoints
	c := must[*client.Client](t)(client.Dial(client.Config{Endpoints: endpoints, DialOptions: []grpc.DialOption{grpc.WithContextDialer(n.dial)}}))
	t.Cleanup(func() {
		_ = c.Close()
		time.Sleep(time.Second) // let the last packets arrive
	})
	return c
}

func (n *nat) dial(ctx context.Context, address string) (net.Conn, error) {
	number := n.dials.Add(1)
	if !async.Sleep(ctx, 3*n.roundTrip+time.Duration(n.connectTime.Load())) {
		return nil, ctx.Err()
	}
	conn, err := n.next(ctx, address)
	if err != nil {
		return nil, err
	}
	return &natConn{Conn: conn, nat: n, number: number}, nil
}

type natConn struct {
	net.Conn
	nat    *nat
	number int64
	// written is closed when the latest write has been forwarded.
	written chan struct{}
}

func (c *natConn) isForgotten() bool { return c.number <= c.nat.forgotten.Load() }

func (c *natConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if err != nil || !c.isForgotten() {
			return n, err
		}
	}
}

func (c *natConn) Write(b []byte) (int, error) {
	packet, previous, written := bytes.Clone(b), c.written, make(chan struct{})
	c.written = written
	time.AfterFunc(c.nat.roundTrip, func() {
		defer close(written)
		if previous != nil {
			<-previous
		}
		if !c.isForgotten() {
			_, _ = c.Conn.Write(packet)
		}
	})
	return len(b), nil
}

// behindNAT runs a test with a client of one and of three real nodes, both nearby and far away.
func behindNAT(t *testing.T, test func(*testing.T, *nat, *client.Client)) {
	t.Helper()
	for _, nodes := range []int{1, 3} {
		for _, roundTrip := range []time.Duration{0, 200 * time.Millisecond} {
			t.Run(fmt.Sprintf("%d nodes at %v", nodes, roundTrip), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					cluster := simtest.StartCluster(t, nodes, simtest.InMemory)
					var endpoints []string
					for i := range nodes {
						endpoints = append(endpoints, cluster.Endpoint(i))
					}
					n := &nat{roundTrip: roundTrip, next: func(ctx context.Context, address string) (net.Conn, error) {
						return simtest.DialContext(ctx, "tcp", address)
					}}
					test(t, n, n.client(t, endpoints...))
				})
			})
		}
	}
}

// Claim: a call succeeds although all connections have died, even if a new one takes five seconds.
func TestDeadConnection_IsLeftWithinOneCall(t *testing.T) {
	behindNAT(t, func(t *testing.T, n *nat, c *client.Client) {
		t.Helper()
		a := c.Agent("a")
		save(t, a)
		n.forget()
		if took := elapsed(func() { save(t, a) }); took > 4*time.Second {
			t.Errorf("the save took %v, want at most 4s", took)
		}
		n.forget()
		must[client.Checkpoint](t)(a.Restore(t.Context()))
		n.forget()
		n.connectTime.Store(int64(5 * time.Second))
		save(t, a)
	})
}

// Claim: an owner with the default TTL keeps its claim when its connections die, whether it is idle
// or uploads a large state.
func TestDeadConnection_OwnerKeepsItsClaim(t *testing.T) {
	behindNAT(t, func(t *testing.T, n *nat, c *client.Client) {
		t.Helper()
		own, err := c.Agent("a").Claim(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		for _, size := range []int{0, 0, 100 << 10, 1 << 20} {
			n.forget()
			if size > 0 {
				must[hawser.Version](t)(own.Save(t.Context(), noise(size)))
			}
			time.Sleep(hawser.DefaultTTL + 300*time.Millisecond)
			if err := own.Err(); err != nil {
				t.Fatalf("with an upload of %d bytes: %v", size, err)
			}
		}
	})
}

// Claim: a watch continues on a new connection, and misses no version.
func TestDeadConnection_WatchContinues(t *testing.T) {
	behindNAT(t, func(t *testing.T, n *nat, c *client.Client) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), client.DefaultRequestTimeout)
		defer cancel()
		for batch, err := range c.Watch(ctx) {
			if err != nil {
				t.Fatal(err)
			}
			if len(batch.Events) > 0 {
				return
			}
			if n.forgotten.Load() == 0 {
				n.forget()
				other := &nat{next: n.next}
				save(t, other.client(t, n.endpoints...).Agent("a"))
			}
		}
	})
}

// Claim: a new client can claim an agent although each connection takes five seconds.
func TestSlowConnection_Succeeds(t *testing.T) {
	behindNAT(t, func(t *testing.T, n *nat, c *client.Client) {
		t.Helper()
		n.connectTime.Store(int64(5 * time.Second))
		own, err := c.Agent("a").Claim(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		must[hawser.Version](t)(own.Save(t.Context(), []byte("1")))
	})
}

// Claim: a connection attempt that hangs does not keep the client from a node that has returned.
func TestHangingConnection_DoesNotDelayRecovery(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster, c := start(t, 1)
		cluster.Blackhole(0, true)
		time.AfterFunc(3*time.Second, func() { cluster.Blackhole(0, false) })
		if took := elapsed(func() { save(t, c.Agent("a")) }); took > 5500*time.Millisecond {
			t.Errorf("the save took %v, and the node returned after 3s", took)
		}
	})
}

// Claim: a slow call is not mistaken for a dead connection.
func TestSlowCall_KeepsItsConnection(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cluster := fakecluster.Start(t, 1)
		n := &nat{next: cluster.Dial}
		cluster.SetFault(fakecluster.Always("Save", func(_ context.Context, call fakecluster.Call) (any, error) {
			time.Sleep(9 * time.Second)
			return call.Execute()
		}))
		save(t, n.client(t, cluster.Endpoints()...).Agent("a"))
		if got := n.dials.Load(); got != 1 {
			t.Errorf("got %d connections, want 1", got)
		}
	})
}
