// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package listener

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"syscall"
)

// TryBind checks that [Open] could bind addr. It binds a TCP socket and closes it without
// listening, so no client can connect.
func TryBind(ctx context.Context, addr string) error {
	host, text, err := net.SplitHostPort(addr)
	if err != nil {
		return err
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		return err
	}
	if IsUnspecified(addr) {
		return bind(netip.IPv4Unspecified(), port)
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return bind(ip, port)
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return err
	}
	for _, ip := range ips {
		if err := bind(ip, port); !errors.Is(err, syscall.EADDRNOTAVAIL) {
			return err
		}
	}
	return &net.DNSError{Err: fmt.Sprintf("none of the host's addresses %v belongs to this machine", ips), Name: host}
}

func bind(ip netip.Addr, port int) error {
	ip = ip.Unmap()
	family, address := syscall.AF_INET, syscall.Sockaddr(&syscall.SockaddrInet4{Port: port, Addr: [4]byte(ip.AsSlice()[:4])})
	if ip.Is6() {
		six := &syscall.SockaddrInet6{Port: port, Addr: ip.As16()}
		if zone, err := net.InterfaceByName(ip.Zone()); err == nil {
			six.ZoneId = uint32(zone.Index) //nolint:gosec // interface indexes have 32 bits
		}
		family, address = syscall.AF_INET6, six
	}
	socket, err := syscall.Socket(family, syscall.SOCK_STREAM, 0)
	if err != nil {
		return fmt.Errorf("socket for %s: %w", ip, err)
	}
	defer closeSocket(socket)
	if err := reuseAddr(socket); err != nil {
		return err
	}
	if err := syscall.Bind(socket, address); err != nil {
		return fmt.Errorf("bind %s: %w", netip.AddrPortFrom(ip, uint16(port)), err) //nolint:gosec // the caller has validated the port
	}
	return nil
}
