// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package listener

import (
	"crypto/x509"
	"net"
	"sync"
)

// certified are connections whose clients have shown certificates, which may end or lose
// their authority while the connection goes on.
type certified struct {
	mu   sync.Mutex // guards open
	open map[*certifiedConn][]*x509.Certificate
}

type certifiedConn struct {
	net.Conn
	among *certified
}

// add returns conn as one of a client that has shown certificates, its own first.
func (c *certified) add(conn net.Conn, shown []*x509.Certificate) net.Conn {
	if len(shown) == 0 {
		return conn
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open = map[*certifiedConn][]*x509.Certificate{}
	}
	added := &certifiedConn{conn, c}
	c.open[added] = shown
	return added
}

// Close implements net.Conn.
func (c *certifiedConn) Close() error {
	c.among.mu.Lock()
	delete(c.among.open, c)
	c.among.mu.Unlock()
	return c.Conn.Close()
}

// closeUnless closes the connections whose certificates are not good. Their clients connect
// again, with the certificates that they have by then, and repeat what was under way.
func (c *certified) closeUnless(isGood func([]*x509.Certificate) bool) {
	c.mu.Lock()
	var outdated []*certifiedConn
	for conn, shown := range c.open {
		if !isGood(shown) {
			outdated = append(outdated, conn)
		}
	}
	c.mu.Unlock()
	for _, conn := range outdated {
		go func() { _ = conn.Close() }()
	}
}
