// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package lossy

import (
	"io"
	"net"
	"sync"
	"testing"
)

// Cable is a TCP proxy that can be cut silently: connections stay open, but their data is never
// delivered.
type Cable struct {
	listener net.Listener

	mu  sync.Mutex
	cut chan struct{} // closed by Cut, replaced when the cable is repaired; guarded by mu
}

// NewCable starts a proxy to the address to. Its connections and goroutines end with the test.
func NewCable(t testing.TB, to string) *Cable {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c := &Cable{listener: l, cut: make(chan struct{})}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			from, err := l.Accept()
			if err != nil {
				return
			}
			there, err := net.Dial("tcp", to)
			if err != nil {
				_ = from.Close()
				continue
			}
			t.Cleanup(func() { _, _ = from.Close(), there.Close() })
			cut := c.state()
			go relay(there, from, cut)
			go relay(from, there, cut)
		}
	}()
	return c
}

// Addr returns the proxy's host:port.
func (c *Cable) Addr() string { return c.listener.Addr().String() }

// Cut silences all current and future connections. It must not be called again before [Cable.Repair].
func (c *Cable) Cut() { close(c.state()) }

// Repair makes new connections work again. Connections that were cut stay silent.
func (c *Cable) Repair() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut = make(chan struct{})
}

func (c *Cable) state() chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cut
}

func relay(to io.Writer, from io.Reader, cut <-chan struct{}) {
	b := make([]byte, 32<<10)
	for {
		n, err := from.Read(b)
		select {
		case <-cut:
			return
		default:
		}
		if _, werr := to.Write(b[:n]); err != nil || werr != nil {
			return
		}
	}
}
