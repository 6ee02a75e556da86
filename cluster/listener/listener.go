// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package listener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/flowcontrol/connlimit"
	"github.com/hawserdb/hawser/internal/proc/fdlimit"
)

// Config specifies the ports that [Open] binds.
type Config struct {
	// Ports opens the sockets. It is required.
	Ports gossip.Ports
	// Resolver resolves host names. If it is nil, Open uses the system's resolver.
	Resolver gossip.Resolver
	// The addresses have the form host:port. Port 0 picks a free port.
	ClientAddr, PeerAddr, GossipAddr, HTTPAddr string
	// HTTPConnections limits the connections of the HTTP port. If it is 0, the limit is derived from
	// the limit on open files.
	HTTPConnections int
}

// Set holds the open TCP ports of a node.
type Set struct {
	Client, Peer, HTTP net.Listener
	// HTTPLimit is the part of HTTP that limits its connections.
	HTTPLimit *connlimit.Listener
	// GossipAddr is the resolved gossip address. Package gossip opens that port itself.
	GossipAddr string
}

// Open binds the client, peer and HTTP ports, and checks that the gossip port is free. If it fails,
// no port stays open. A host name that does not resolve to a local address yields a *net.DNSError.
func Open(ctx context.Context, cfg Config) (Set, error) {
	if cfg.Resolver == nil {
		cfg.Resolver = net.DefaultResolver
	}
	var l Set
	for _, p := range []struct {
		name, flag, addr string
		into             *net.Listener
	}{
		{"client", "--client-addr", cfg.ClientAddr, &l.Client},
		{"peer", "--peer-addr", cfg.PeerAddr, &l.Peer},
		{"http", "--http-addr", cfg.HTTPAddr, &l.HTTP},
	} {
		opened, _, err := listenAt(ctx, cfg, p.addr)
		if err != nil {
			return Set{}, errors.Join(BindError(p.name, p.flag, err), l.Close())
		}
		*p.into = opened
	}
	var err error
	if l.GossipAddr, err = probeGossip(ctx, cfg); err != nil {
		return Set{}, errors.Join(BindError("gossip", "--gossip-addr", err), l.Close())
	}
	l.HTTPLimit = connlimit.New(l.HTTP, cmp.Or(cfg.HTTPConnections, fdlimit.HTTP(fdlimit.Limit())))
	l.HTTP = l.HTTPLimit
	return l, nil
}

// BindError adds the name of the port and advice to err, the error of binding that port. flag is the
// command-line flag that sets the address.
func BindError(name, flag string, err error) error {
	if _, isUnknown := errors.AsType[*net.DNSError](err); isUnknown {
		return fmt.Errorf("%s address: %w", name, err)
	}
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		return fmt.Errorf("%s address: %w; this machine has no such address, choose another with %s", name, err, flag)
	}
	return fmt.Errorf("%s address: %w; stop the process that uses the port, or choose another port with %s", name, err, flag)
}

// listenAt listens on addr. It also returns addr with any host name replaced by the IP address that
// it used. For a host name, it uses the first address that belongs to this machine, IPv4 before
// IPv6. If no address belongs to this machine, it returns a *net.DNSError, because the DNS may
// still have the machine's previous address.
func listenAt(ctx context.Context, cfg Config, addr string) (net.Listener, string, error) {
	host, port, err := net.SplitHostPort(addr)
	if _, notIP := netip.ParseAddr(host); err != nil || host == "" || notIP == nil {
		l, err := cfg.Ports.Listen(ctx, "tcp", addr)
		return l, addr, err
	}
	ips, err := cfg.Resolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, "", err
	}
	slices.SortFunc(ips, func(a, b netip.Addr) int { return a.Unmap().Compare(b.Unmap()) })
	for _, ip := range ips {
		at := net.JoinHostPort(ip.Unmap().String(), port)
		if l, err := cfg.Ports.Listen(ctx, "tcp", at); !errors.Is(err, syscall.EADDRNOTAVAIL) {
			return l, at, err
		}
	}
	return nil, "", &net.DNSError{Err: fmt.Sprintf("none of the host's addresses %v belongs to this machine", ips), Name: host}
}

// probeGossip checks that the TCP and UDP gossip ports are free, and returns the resolved address.
// A port in use is thus reported at startup, and not only when the node has joined a cluster and
// starts gossip.
func probeGossip(ctx context.Context, cfg Config) (string, error) {
	tcp, at, err := listenAt(ctx, cfg, cfg.GossipAddr)
	if err == nil {
		err = tcp.Close()
	}
	if err != nil {
		return "", err
	}
	udp, err := cfg.Ports.ListenPacket(ctx, "udp", at)
	if err != nil {
		return "", err
	}
	return at, udp.Close()
}

// Close closes the open ports.
func (l Set) Close() error {
	var errs []error
	for _, open := range []net.Listener{l.Client, l.Peer, l.HTTP} {
		if open != nil {
			errs = append(errs, open.Close())
		}
	}
	return errors.Join(errs...)
}

// IsUnspecified reports whether the host of addr is empty, 0.0.0.0 or ::.
func IsUnspecified(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

// IsLoopback reports whether the host of addr is localhost or a loopback address.
func IsLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}
