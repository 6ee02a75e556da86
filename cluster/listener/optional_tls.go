// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package listener

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync/atomic"
)

// optionalTLSListener accepts both TLS and plain text on one address, so that probes and local
// programs keep working when the node gets a certificate. The first byte of a connection decides
// which it is.
type optionalTLSListener struct {
	net.Listener
	certificate *Certificate
	config      *tls.Config
}

// OptionalTLS returns a listener for an HTTP server that accepts both TLS and plain text on l. If
// requireClientCert is true, it rejects TLS clients without a certificate. The server must set
// [WithConn] as its ConnContext, so that [TLSState] works.
func OptionalTLS(l net.Listener, cert *Certificate, requireClientCert bool) net.Listener {
	return optionalTLSListener{l, cert, cert.config(requireClientCert, "http/1.1")}
}

// Accept implements net.Listener.
func (l optionalTLSListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &optionalTLSConn{Conn: conn, listener: l}, nil
}

// optionalTLSConn is a connection whose first Read detects TLS. The user must read before it
// writes, as an HTTP server does.
type optionalTLSConn struct {
	net.Conn
	listener optionalTLSListener
	// secure is the TLS layer of the connection. It is nil before the handshake and for plain text.
	secure atomic.Pointer[tlsConn]
	// Only the reading goroutine uses sniffed and first. first holds the sniffed byte until it is
	// read.
	sniffed bool
	first   []byte
}

type tlsConn struct {
	net.Conn
	state tls.ConnectionState
}

// handshakeRecord is the first byte of a TLS connection. No HTTP request starts with it.
const handshakeRecord = 0x16

// Read implements net.Conn.
func (c *optionalTLSConn) Read(b []byte) (int, error) {
	if !c.sniffed {
		if err := c.sniff(); err != nil {
			return 0, &net.OpError{Op: "read", Net: "tcp", Err: err} // net/http sends no response to this error
		}
	}
	if secure := c.secure.Load(); secure != nil {
		return secure.Read(b)
	}
	return c.readPlain(b)
}

func (c *optionalTLSConn) readPlain(b []byte) (int, error) {
	if len(c.first) > 0 {
		n := copy(b, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(b)
}

// sniff reads the first byte and, for TLS, performs the handshake. The read deadline limits both.
func (c *optionalTLSConn) sniff() error {
	first := make([]byte, 1)
	if _, err := c.Conn.Read(first); err != nil {
		return err
	}
	c.first, c.sniffed = first, true
	if first[0] != handshakeRecord {
		return nil
	}
	secure := tls.Server(replayConn{c.Conn, c}, c.listener.config)
	if err := secure.Handshake(); err != nil { //nolint:noctx // the connection's read deadline limits the handshake
		return err
	}
	state := secure.ConnectionState()
	c.secure.Store(&tlsConn{c.listener.certificate.conns.add(secure, state.PeerCertificates), state})
	return nil
}

// replayConn is the raw connection, including the byte that sniff has already read.
type replayConn struct {
	net.Conn
	from *optionalTLSConn
}

// Read implements net.Conn.
func (c replayConn) Read(b []byte) (int, error) { return c.from.readPlain(b) }

// Write implements net.Conn.
func (c *optionalTLSConn) Write(b []byte) (int, error) {
	if secure := c.secure.Load(); secure != nil {
		return secure.Write(b)
	}
	return c.Conn.Write(b)
}

// Close implements net.Conn.
func (c *optionalTLSConn) Close() error {
	if secure := c.secure.Load(); secure != nil {
		return secure.Close()
	}
	return c.Conn.Close()
}

type connKey struct{}

// WithConn is a ConnContext function for http.Server. It stores the connection for [TLSState].
func WithConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

// TLSState returns the TLS state of the connection of r, or nil if r arrived in plain text.
func TLSState(r *http.Request) *tls.ConnectionState {
	if conn, ok := r.Context().Value(connKey{}).(*optionalTLSConn); ok {
		if secure := conn.secure.Load(); secure != nil {
			return &secure.state
		}
	}
	return nil
}
