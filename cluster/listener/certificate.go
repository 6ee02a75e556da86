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

// certificate is the one for clients, with the authorities whose certificates clients may
// show. It follows its files, which whoever renews them replaces while the node runs.
type Certificate struct {
	certFile, keyFile string
	// caFile has the authorities; empty: clients are asked for no certificate.
	caFile  string
	current atomic.Pointer[tls.Certificate]
	// clientCAs is nil without a caFile.
	clientCAs atomic.Pointer[x509.CertPool]
	// conns are the connections of clients that have shown a certificate.
	conns certConns

	mu sync.Mutex // held while the files are read, by nobody whom a client waits for
}

// LoadCertificate reads a PEM certificate and its key. caFile holds the CAs of client certificates.
// If caFile is empty, clients are not asked for a certificate.
func LoadCertificate(certFile, keyFile, caFile string) (*Certificate, error) {
	c := &Certificate{certFile: certFile, keyFile: keyFile, caFile: caFile}
	_, err := c.Reload()
	return c, err
}

// config returns how a server speaks TLS with clients, in one of the protocols. If
// isRequired, it refuses clients without a certificate; it always refuses those with a wrong one.
func (c *Certificate) config(requireClientCert bool, protocols ...string) *tls.Config {
	cfg := &tls.Config{
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.current.Load(), nil },
		MinVersion:     tls.VersionTLS12, NextProtos: protocols,
	}
	if c.caFile == "" {
		return cfg
	}
	cfg.SessionTicketsDisabled = true // else a client comes back without its certificate being verified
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

// read takes up files that have changed. Until certificate and key belong together, all stays
// as it was.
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

// isValidChain reports whether a client could show its certificates now.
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

// externalTLS are credentials for connections from outside; within the process it is plain.
type externalTLS struct {
	credentials.TransportCredentials
	certificate *Certificate
}

// ServerHandshake implements credentials.TransportCredentials.
func (c externalTLS) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if _, ok := conn.(inProcessConn); ok {
		return insecure.NewCredentials().ServerHandshake(conn) //nolint:wrapcheck // gRPC reads it
	}
	conn, info, err := c.TransportCredentials.ServerHandshake(conn)
	if secure, ok := info.(credentials.TLSInfo); ok && err == nil {
		conn = c.certificate.conns.add(conn, secure.State.PeerCertificates)
	}
	return conn, info, err //nolint:wrapcheck // gRPC reads it
}

// Clone implements credentials.TransportCredentials.
func (c externalTLS) Clone() credentials.TransportCredentials {
	return externalTLS{c.TransportCredentials.Clone(), c.certificate}
}

// certConns are connections whose clients have shown certificates, which may end or lose
// their authority while the connection goes on.
type certConns struct {
	mu   sync.Mutex // guards open
	open map[*certConn][]*x509.Certificate
}

type certConn struct {
	net.Conn
	set *certConns
}

// add returns conn as one of a client that has shown certificates, its own first.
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

// closeUnless closes the connections whose certificates are not good. Their clients connect
// again, with the certificates that they have by then, and repeat what was under way.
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
