// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"bytes"
	"context"
	"errors"
	"log"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// transport carries memberlist's packets and streams. Unlike memberlist's own transport, it works
// on any [Ports], and Shutdown cancels dials and closes open streams.
type transport struct {
	sockets
	keys  *keys
	table *table
	log   *log.Logger
	// dial and delivers are as in [Config]; neither is nil.
	dial     func(ctx context.Context, network, address string) (net.Conn, error)
	delivers func(address string) bool
	// received and streams are unbuffered; memberlist reads them.
	received chan *memberlist.Packet
	streams  chan net.Conn
	// done is closed by Shutdown.
	done    chan struct{}
	running sync.WaitGroup
	// heard is the time of the last received packet, or of the start.
	heard atomic.Pointer[time.Time]

	mu     sync.Mutex
	closed bool
	open   map[*stream]struct{}
}

// errorPause is the delay after a socket error, such as too many open files.
const errorPause = 50 * time.Millisecond

// maxStreams limits the total number of open inbound and outbound streams. An inbound stream beyond
// the limit is closed immediately.
const maxStreams = 128

type stream struct {
	net.Conn
	t *transport
}

// Close implements net.Conn.
func (s *stream) Close() error {
	s.t.mu.Lock()
	delete(s.t.open, s)
	s.t.mu.Unlock()
	return s.Conn.Close()
}

func newTransport(s sockets, keys *keys, members *table, cfg *Config, log *log.Logger) *transport {
	t := &transport{
		sockets: s, keys: keys, table: members, log: log, dial: cfg.Dial, delivers: cfg.Delivers,
		received: make(chan *memberlist.Packet), streams: make(chan net.Conn), done: make(chan struct{}), open: map[*stream]struct{}{},
	}
	t.heard.Store(new(time.Now()))
	return t
}

// start begins to pass packets and streams to memberlist. Until then, the sockets queue them.
func (t *transport) start() {
	buffer := make([]byte, 64<<10)
	t.running.Go(func() { t.repeat(func() error { return t.receive(buffer) }) })
	t.running.Go(func() { t.repeat(t.accept) })
}

// track registers c as an open stream and returns it wrapped. If the transport is closed or has
// maxStreams open streams, track closes c and returns nil.
func (t *transport) track(c net.Conn) net.Conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || len(t.open) >= maxStreams {
		_ = c.Close()
		return nil
	}
	s := &stream{Conn: c, t: t}
	t.open[s] = struct{}{}
	return s
}

// repeat calls step until the socket that step reads is closed.
func (t *transport) repeat(step func() error) {
	for {
		switch err := step(); {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			t.log.Printf("[ERR] memberlist: %v", err)
			time.Sleep(errorPause)
		}
	}
}

// accept hands one inbound stream to memberlist.
func (t *transport) accept() error {
	c, err := t.listener.Accept()
	if err != nil {
		return err
	}
	if s := t.track(c); s != nil {
		select {
		case t.streams <- s:
		case <-t.done: // Shutdown closes the stream
		}
	}
	return nil
}

// receive hands one packet to memberlist.
func (t *transport) receive(buffer []byte) error {
	n, from, err := t.packets.ReadFrom(buffer)
	if err != nil || n == 0 {
		return err
	}
	t.heard.Store(new(time.Now()))
	t.table.heard(from.String())
	select {
	case t.received <- &memberlist.Packet{Buf: bytes.Clone(buffer[:n]), From: from, Timestamp: time.Now()}:
	case <-t.done:
	}
	return nil
}

// StreamCh implements memberlist.Transport.
func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

// PacketCh implements memberlist.Transport.
func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.received }

// FinalAdvertiseAddr implements memberlist.Transport. The pool always supplies an explicit address.
func (t *transport) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	addr, err := netip.ParseAddr(ip)
	return addr.Unmap().AsSlice(), port, err
}

// WriteTo implements memberlist.Transport.
func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	t.keys.choose() // the choice of key affects only the next packet, because b is already encrypted
	if !t.delivers(addr) {
		return time.Now(), nil
	}
	to, err := net.ResolveUDPAddr("udp", addr)
	if err == nil {
		_, err = t.packets.WriteTo(b, to)
	}
	return time.Now(), err
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *transport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, a.Addr)
}

// DialTimeout implements memberlist.Transport.
func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	t.keys.choose()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	finished := make(chan struct{})
	defer close(finished)
	go func() {
		select {
		case <-t.done:
			cancel()
		case <-finished:
		}
	}()
	c, err := t.dial(ctx, "tcp", a.Addr)
	if err != nil {
		return nil, err
	}
	if s := t.track(c); s != nil {
		return s, nil
	}
	return nil, net.ErrClosed
}

// Shutdown implements memberlist.Transport. It returns when the transport's goroutines have ended,
// and may be called more than once.
func (t *transport) Shutdown() error {
	t.mu.Lock()
	if !t.closed {
		t.closed = true
		close(t.done)
	}
	open := slices.Collect(maps.Keys(t.open))
	t.mu.Unlock()
	for _, s := range open {
		_ = s.Close()
	}
	_, _ = t.listener.Close(), t.packets.Close() // Close fails only if the socket is already closed
	t.running.Wait()
	return nil
}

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
