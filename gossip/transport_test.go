// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

// countingPorts counts the calls that read its sockets.
type countingPorts struct {
	Ports
	reads *atomic.Int32
}

func (p countingPorts) Listen(ctx context.Context, network, address string) (net.Listener, error) {
	listener, err := p.Ports.Listen(ctx, network, address)
	return countingListener{listener, p.reads}, err
}

func (p countingPorts) ListenPacket(ctx context.Context, network, address string) (net.PacketConn, error) {
	conn, err := p.Ports.ListenPacket(ctx, network, address)
	return countingPacketConn{conn, p.reads}, err
}

type countingListener struct {
	net.Listener
	reads *atomic.Int32
}

func (l countingListener) Accept() (net.Conn, error) {
	l.reads.Add(1)
	return l.Listener.Accept()
}

type countingPacketConn struct {
	net.PacketConn
	reads *atomic.Int32
}

func (c countingPacketConn) ReadFrom(b []byte) (int, net.Addr, error) {
	c.reads.Add(1)
	return c.PacketConn.ReadFrom(b)
}

// callbackDNS calls itself for each lookup, and resolves every name to the loopback address.
type callbackDNS func()

func (f callbackDNS) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	f()
	return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
}

// A starting pool reads no messages, because they may still name its previous address.
func TestOpen_ReadsSocketsAfterStart(t *testing.T) {
	simnet.Test(t, func(t *testing.T, loopback *simnet.Host) {
		var reads atomic.Int32
		duringStart := int32(-1)
		start(t, "a", func(c *Config) {
			c.Ports = countingPorts{loopback, &reads}
			c.AdvertiseAddr = "node.test:0"
			c.Resolver = callbackDNS(func() {
				synctest.Wait()
				duringStart = reads.Load()
			})
		})
		if duringStart != 0 {
			t.Errorf("during the start: got %d reads, want 0", duringStart)
		}

		synctest.Wait()
		if got := reads.Load(); got != 2 {
			t.Errorf("after the start: got %d reads, want one for each socket", got)
		}
	})
}
