// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"errors"
	"net"
	"net/netip"
)

// Ports opens sockets, as a *net.ListenConfig does.
type Ports interface {
	Listen(ctx context.Context, network, address string) (net.Listener, error)
	ListenPacket(ctx context.Context, network, address string) (net.PacketConn, error)
}

// packetBuffer is the receive buffer that memberlist's own transport asks for.
const packetBuffer = 2 << 20

// sockets are the TCP and the UDP socket of one port.
type sockets struct {
	listener net.Listener
	packets  net.PacketConn
	port     uint16
}

// listen opens the sockets. With port 0, the chosen TCP port may be in use for UDP, so listen
// retries a few times.
func listen(ctx context.Context, ports Ports, bind netip.AddrPort) (s sockets, err error) {
	for range 10 {
		if s, err = listenOnce(ctx, ports, bind); err == nil || bind.Port() != 0 {
			break
		}
	}
	return s, err
}

func listenOnce(ctx context.Context, ports Ports, bind netip.AddrPort) (sockets, error) {
	listener, err := ports.Listen(ctx, "tcp", bind.String())
	if err != nil {
		return sockets{}, err
	}
	bound, err := netip.ParseAddrPort(listener.Addr().String())
	if err != nil {
		return sockets{}, errors.Join(err, listener.Close())
	}
	packets, err := ports.ListenPacket(ctx, "udp", netip.AddrPortFrom(bind.Addr(), bound.Port()).String())
	if err != nil {
		return sockets{}, errors.Join(err, listener.Close())
	}
	if udp, ok := packets.(*net.UDPConn); ok {
		for size := packetBuffer; size > 0 && udp.SetReadBuffer(size) != nil; { // some systems refuse a large buffer
			size /= 2
		}
	}
	return sockets{listener, packets, bound.Port()}, nil
}
