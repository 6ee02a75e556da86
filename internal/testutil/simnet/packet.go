// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// packetConn is a simulated UDP socket. It does not support deadlines.
type packetConn struct {
	host *Host
	at   netip.AddrPort
	// received is closed by Close. When it is full, packets are lost.
	received chan packet
}

type packet struct {
	from net.Addr
	data []byte
}

// ListenPacket opens a port for packets at an address of the host.
func (h *Host) ListenPacket(_ context.Context, network, address string) (net.PacketConn, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	at, err := h.bindLocked(address)
	if err == nil && h.net.ports[at] != nil {
		err = syscall.EADDRINUSE
	}
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Addr: net.UDPAddrFromAddrPort(at), Err: err}
	}
	c := &packetConn{host: h, at: at, received: make(chan packet, 256)}
	h.net.ports[at], h.sockets[c] = c, struct{}{}
	return c, nil
}

// WriteTo implements net.PacketConn. Packets may overtake each other.
func (c *packetConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	to, err := netip.ParseAddrPort(addr.String())
	if err != nil {
		return 0, err
	}
	n := c.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ports[c.at] != c {
		return 0, net.ErrClosed
	}
	if delay, lost := n.transitLocked(c.at.Addr(), to.Addr()); lost == 0 && !n.isCutLocked(c.at.Addr(), to.Addr()) {
		p := packet{c.LocalAddr(), bytes.Clone(b)}
		time.AfterFunc(delay, func() { n.deliver(to, p) })
	}
	return len(b), nil
}

func (n *Net) deliver(to netip.AddrPort, p packet) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c := n.ports[to]; c != nil && len(c.received) < cap(c.received) {
		c.received <- p
	}
}

// ReadFrom implements net.PacketConn.
func (c *packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	if p, ok := <-c.received; ok {
		return copy(b, p.data), p.from, nil
	}
	return 0, nil, net.ErrClosed
}

// Close implements net.PacketConn.
func (c *packetConn) Close() error {
	n := c.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ports[c.at] == c {
		delete(n.ports, c.at)
		delete(c.host.sockets, c)
		close(c.received)
	}
	return nil
}

// LocalAddr implements net.PacketConn.
func (c *packetConn) LocalAddr() net.Addr { return net.UDPAddrFromAddrPort(c.at) }

// SetDeadline implements net.PacketConn, and fails.
func (*packetConn) SetDeadline(time.Time) error { return os.ErrNoDeadline }

// SetReadDeadline implements net.PacketConn, and fails.
func (*packetConn) SetReadDeadline(time.Time) error { return os.ErrNoDeadline }

// SetWriteDeadline implements net.PacketConn, and fails.
func (*packetConn) SetWriteDeadline(time.Time) error { return os.ErrNoDeadline }
