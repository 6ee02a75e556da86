// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package listener

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hawserdb/hawser/internal/config/tlsutil"
)

// Certificate holds the server certificate for clients, and the CAs of client certificates. Its
// files may be replaced while the node runs; [Certificate.Reload] applies them. It is safe for
// concurrent use.
type Certificate struct {
	certFile, keyFile string
	// caFile holds the CAs of client certificates. If it is empty, clients are not asked for a
	// certificate.
	caFile  string
	current atomic.Pointer[tls.Certificate]
	// clientCAs is nil without a caFile.
	clientCAs atomic.Pointer[x509.CertPool]
	// conns tracks the connections that presented a client certificate.
	conns certConns

	mu sync.Mutex // held while the files are read; handshakes never take it
}

// LoadCertificate reads a PEM certificate and its key. caFile holds the CAs of client certificates.
// If caFile is empty, clients are not asked for a certificate.
func LoadCertificate(certFile, keyFile, caFile string) (*Certificate, error) {
	c := &Certificate{certFile: certFile, keyFile: keyFile, caFile: caFile}
	_, err := c.Reload()
	return c, err
}

// config returns the server's TLS configuration for the given ALPN protocols. It always rejects
// invalid client certificates. If requireClientCert is true, it also rejects clients without one.
func (c *Certificate) config(requireClientCert bool, protocols ...string) *tls.Config {
	cfg := &tls.Config{
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.current.Load(), nil },
		MinVersion:     tls.VersionTLS12, NextProtos: protocols,
	}
	if c.caFile == "" {
		return cfg
	}
	cfg.SessionTicketsDisabled = true // a resumed session would skip the verification of the client certificate
	cfg.ClientAuth = tls.VerifyClientCertIfGiven
	if requireClientCert {
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
	}
	now := cfg.Clone()
	cfg.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		now := now.Clone()
		now.ClientCAs = c.clientCAs.Load()
		return now, nil
	}
	return cfg
}

// Reload rereads the files and reports whether they have changed. After an error, such as a
// certificate that does not match its key, the previous values stay in use.
func (c *Certificate) Reload() (changed bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pair, err := tlsutil.KeyPair(c.certFile, c.keyFile)
	if err != nil {
		return false, err
	}
	if c.caFile != "" {
		pool, err := tlsutil.Pool(c.caFile)
		if err != nil {
			return false, err
		}
		if now := c.clientCAs.Load(); now == nil || !now.Equal(pool) {
			c.clientCAs.Store(pool)
			changed = true
		}
	}
	if now := c.current.Load(); now == nil || !slices.EqualFunc(now.Certificate, pair.Certificate, bytes.Equal) {
		c.current.Store(pair)
		changed = true
	}
	return changed, nil
}

// isValidChain reports whether a client's certificate chain would be accepted now.
func (c *Certificate) isValidChain(chain []*x509.Certificate) bool {
	others := x509.NewCertPool()
	for _, other := range chain[1:] {
		others.AddCert(other)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots: c.clientCAs.Load(), Intermediates: others, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return err == nil
}

// Leaf returns the server certificate that new connections receive.
func (c *Certificate) Leaf() *x509.Certificate { return c.current.Load().Leaf }

// CloseInvalid closes the connections whose client certificates have expired or have lost their CA.
func (c *Certificate) CloseInvalid() { c.conns.closeUnless(c.isValidChain) }

// GRPCCredentials returns the transport credentials of the client port. If requireClientCert is true,
// they reject clients without a certificate. Connections from [InProcess] stay in plain text.
func (c *Certificate) GRPCCredentials(requireClientCert bool) credentials.TransportCredentials {
	return externalTLS{credentials.NewTLS(c.config(requireClientCert, "h2")), c}
}

// externalTLS are gRPC credentials that use TLS except on in-process connections.
type externalTLS struct {
	credentials.TransportCredentials
	certificate *Certificate
}

// ServerHandshake implements credentials.TransportCredentials.
func (c externalTLS) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if _, ok := conn.(inProcessConn); ok {
		return insecure.NewCredentials().ServerHandshake(conn) //nolint:wrapcheck // gRPC inspects the error
	}
	conn, info, err := c.TransportCredentials.ServerHandshake(conn)
	if secure, ok := info.(credentials.TLSInfo); ok && err == nil {
		conn = c.certificate.conns.add(conn, secure.State.PeerCertificates)
	}
	return conn, info, err //nolint:wrapcheck // gRPC inspects the error
}

// Clone implements credentials.TransportCredentials.
func (c externalTLS) Clone() credentials.TransportCredentials {
	return externalTLS{c.TransportCredentials.Clone(), c.certificate}
}

// certConns tracks the connections that presented client certificates. A certificate may expire or
// lose its CA while its connection is open.
type certConns struct {
	mu   sync.Mutex // guards open
	open map[*certConn][]*x509.Certificate
}

type certConn struct {
	net.Conn
	set *certConns
}

// add tracks conn with its certificate chain, leaf first, and returns a wrapper whose Close stops
// the tracking. If chain is empty, add returns conn unchanged.
func (c *certConns) add(conn net.Conn, chain []*x509.Certificate) net.Conn {
	if len(chain) == 0 {
		return conn
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil {
		c.open = map[*certConn][]*x509.Certificate{}
	}
	added := &certConn{conn, c}
	c.open[added] = chain
	return added
}

// Close implements net.Conn.
func (c *certConn) Close() error {
	c.set.mu.Lock()
	delete(c.set.open, c)
	c.set.mu.Unlock()
	return c.Conn.Close()
}

// closeUnless closes the connections whose chains isValid rejects. Their clients reconnect with
// their current certificates and retry the calls that were in flight.
func (c *certConns) closeUnless(isValid func([]*x509.Certificate) bool) {
	c.mu.Lock()
	var outdated []*certConn
	for conn, chain := range c.open {
		if !isValid(chain) {
			outdated = append(outdated, conn)
		}
	}
	c.mu.Unlock()
	for _, conn := range outdated {
		go func() { _ = conn.Close() }()
	}
}
