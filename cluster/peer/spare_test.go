// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

// Claim: Raft gets a prepared stream without a dial, and never one that the other node has closed.
func TestPort_PreparesRaftStreams(t *testing.T) {
	simnet.Test(t, func(t *testing.T, host *simnet.Host) {
		b := start(t, "b", on(host), allow("a"))
		inbound := b.Raft()
		var isBlocked atomic.Bool
		a := start(t, "a", on(host), func(n *node, c *Config) {
			n.book["b"] = b.address
			c.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
				if isBlocked.Load() {
					return nil, net.ErrClosed
				}
				return host.DialContext(ctx, network, address)
			}
		})
		a.Prepare("b")
		a.Prepare("b")
		closed, _ := inbound.Accept()
		kept, _ := inbound.Accept()
		_ = closed.Close()
		time.Sleep(time.Second)
		isBlocked.Store(true)
		stream, err := a.Raft().Dial("b", 0)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := a.Raft().Dial("b", 0); err == nil {
			t.Error("got a second stream, want an error")
		}
		time.Sleep(2 * spareLifetime)
		if _, err := kept.Write([]byte{1}); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(stream, make([]byte, 1)); err != nil {
			t.Errorf("read from the prepared stream: %v", err)
		}
	})
}
