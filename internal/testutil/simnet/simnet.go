// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package simnet is a network in memory for simulations in virtual time. It carries streams and
// packets between IP addresses, and delays, loses and cuts them as a seed and its faults say.
//
// Streams behave as TCP does where a program can tell: bytes arrive once and in order, a lost piece
// arrives late, a cut holds bytes back, and a writer waits when a reader does not read. A cut never
// ends a stream by itself, and it holds back only the direction that is cut.
//
// Make and use a [Net] inside one testing/synctest bubble. It is safe for concurrent use.
package simnet

import (
	"context"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// A healthy link takes between latency and three times as long.
	latency = 100 * time.Microsecond
	// retransmit is how much later a lost piece of a stream arrives.
	retransmit = 200 * time.Millisecond
)

// Fault spoils links in one direction.
type Fault struct {
	// Hits reports whether the fault is on the link from one address to another. It must not call the Net.
	Hits func(from, to netip.Addr) bool
	// Cut lets nothing pass.
	Cut bool
	// Loss is the share of packets and pieces that are lost, below 1.
	Loss float64
	// Delay adds between half of it and all of it.
	Delay time.Duration
}

// Net is a network.
type Net struct {
	// Now is the clock of the links; New sets it to time.Now. Set it before the first use if hosts have slower clocks.
	Now func() time.Time

	mu        sync.Mutex // guards all below, and all hosts and sockets
	rng       *rand.Rand
	faults    []*Fault
	listeners map[netip.AddrPort]*listener
	ports     map[netip.AddrPort]*packetConn
	pipes     map[*pipe]struct{} // whose reader has not closed
	lastPort  uint16
}

// New returns a network whose delays and losses follow from seed and from the order of calls.
func New(seed uint64) *Net {
	return &Net{
		Now:       time.Now,
		rng:       rand.New(rand.NewPCG(seed, 0)),
		listeners: map[netip.AddrPort]*listener{}, ports: map[netip.AddrPort]*packetConn{}, pipes: map[*pipe]struct{}{},
	}
}

// Spoil begins a fault and returns the function that ends it. Faults add up.
func (n *Net) Spoil(f Fault) (mend func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.faults = append(n.faults, &f)
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.faults = slices.DeleteFunc(n.faults, func(other *Fault) bool { return other == &f })
		for p := range n.pipes {
			p.wakeLocked()
		}
	}
}

// Reset breaks the streams on some links, as a firewall does that forgets them. Bytes under way are lost.
func (n *Net) Reset(hits func(from, to netip.Addr) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for p := range n.pipes {
		if hits(p.from, p.to) || hits(p.to, p.from) {
			p.isReset = true
			p.wakeLocked()
		}
	}
}

func (n *Net) isCutLocked(from, to netip.Addr) bool {
	return slices.ContainsFunc(n.faults, func(f *Fault) bool { return f.Cut && f.Hits(from, to) })
}

// travelLocked returns how long a piece is under way, and how often it is lost first.
func (n *Net) travelLocked(from, to netip.Addr) (delay time.Duration, lost int) {
	delay = latency + time.Duration(n.rng.Int64N(int64(2*latency)))
	for _, f := range n.faults {
		if !f.Hits(from, to) {
			continue
		}
		delay += f.Delay - time.Duration(n.rng.Int64N(int64(f.Delay/2)+1))
		for n.rng.Float64() < f.Loss {
			lost++
		}
	}
	return delay, lost
}

// Host is the network as one process has it. It has the methods of net.Dialer and net.ListenConfig.
// Addresses are IP addresses with ports; there are no names.
type Host struct {
	net     *Net
	ip      netip.Addr
	sockets map[io.Closer]struct{} // nil once the process is killed
}

// Host returns the network for a new process at an address.
func (n *Net) Host(ip netip.Addr) *Host {
	return &Host{net: n, ip: ip, sockets: map[io.Closer]struct{}{}}
}

// Kill closes the sockets of the process, as its kernel would. The process opens no more.
func (h *Host) Kill() {
	h.net.mu.Lock()
	sockets := slices.Collect(maps.Keys(h.sockets))
	h.sockets = nil
	h.net.mu.Unlock()
	for _, s := range sockets {
		_ = s.Close() // never fails
	}
}

// bindLocked returns the host's address with a port; port 0 takes one that was not used of late.
func (h *Host) bindLocked(address string) (netip.AddrPort, error) {
	at, err := netip.ParseAddrPort(address)
	switch {
	case err != nil:
		return at, err
	case h.sockets == nil:
		return at, net.ErrClosed
	case at.Addr() != h.ip:
		return at, syscall.EADDRNOTAVAIL
	case at.Port() == 0:
		return h.anyPortLocked(), nil
	}
	return at, nil
}

func (h *Host) anyPortLocked() netip.AddrPort {
	h.net.lastPort++
	return netip.AddrPortFrom(h.ip, h.net.lastPort|1<<15)
}

// DialContext opens a stream. The handshake needs both directions, and is repeated each second.
func (h *Host) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	for passes := false; err == nil && !passes; {
		var wait time.Duration
		wait, passes = h.handshake(to.Addr())
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if err == nil {
		var c net.Conn
		if c, err = h.connect(to); err == nil {
			return c, nil
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: err}
}

// handshake returns how long one attempt takes, and whether it passes.
func (h *Host) handshake(to netip.Addr) (time.Duration, bool) {
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	there, lostThere := n.travelLocked(h.ip, to)
	back, lostBack := n.travelLocked(to, h.ip)
	if lostThere+lostBack > 0 || n.isCutLocked(h.ip, to) || n.isCutLocked(to, h.ip) {
		return time.Second, false
	}
	return there + back, true
}

func (h *Host) connect(to netip.AddrPort) (net.Conn, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	l := h.net.listeners[to]
	switch {
	case h.sockets == nil:
		return nil, net.ErrClosed
	case l == nil || l.host.sockets == nil || len(l.backlog) == cap(l.backlog):
		return nil, syscall.ECONNREFUSED
	}
	there, back, from := h.net.newPipeLocked(h.ip, to.Addr()), h.net.newPipeLocked(to.Addr(), h.ip), h.anyPortLocked()
	near := &conn{host: h, in: back, out: there, local: from, remote: to}
	far := &conn{host: l.host, in: there, out: back, local: to, remote: from}
	h.sockets[near], l.host.sockets[far] = struct{}{}, struct{}{}
	l.backlog <- far
	return near, nil
}
