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
	// authorities is nil without a caFile.
	authorities atomic.Pointer[x509.CertPool]
	// shown are the connections of clients that have shown a certificate.
	shown certified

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
func (c *Certificate) config(isRequired bool, protocols ...string) *tls.Config {
	cfg := &tls.Config{
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.current.Load(), nil },
		MinVersion:     tls.VersionTLS12, NextProtos: protocols,
	}
	if c.caFile == "" {
		return cfg
	}
	cfg.SessionTicketsDisabled = true // else a client comes back without its certificate being verified
	cfg.ClientAuth = tls.VerifyClientCertIfGiven
	if isRequired {
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
	}
	now := cfg.Clone()
	cfg.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		now := now.Clone()
		now.ClientCAs = c.authorities.Load()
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
		authorities, err := tlsutil.Pool(c.caFile)
		if err != nil {
			return false, err
		}
		if now := c.authorities.Load(); now == nil || !now.Equal(authorities) {
			c.authorities.Store(authorities)
			changed = true
		}
	}
	if now := c.current.Load(); now == nil || !slices.EqualFunc(now.Certificate, pair.Certificate, bytes.Equal) {
		c.current.Store(pair)
		changed = true
	}
	return changed, nil
}

// isGood reports whether a client could show its certificates now.
func (c *Certificate) isGood(shown []*x509.Certificate) bool {
	others := x509.NewCertPool()
	for _, other := range shown[1:] {
		others.AddCert(other)
	}
	_, err := shown[0].Verify(x509.VerifyOptions{
		Roots: c.authorities.Load(), Intermediates: others, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return err == nil
}

// Leaf returns the server certificate that new connections receive.
func (c *Certificate) Leaf() *x509.Certificate { return c.current.Load().Leaf }

// CloseInvalid closes the connections whose client certificates have expired or have lost their CA.
func (c *Certificate) CloseInvalid() { c.shown.closeUnless(c.isGood) }

// GRPCCredentials returns the transport credentials of the client port. If requireClientCert is true,
// they reject clients without a certificate. Connections from [InProcess] stay in plain text.
func (c *Certificate) GRPCCredentials(requireClientCert bool) credentials.TransportCredentials {
	return outsideTLS{credentials.NewTLS(c.config(requireClientCert, "h2")), c}
}

// outsideTLS are credentials for connections from outside; within the process it is plain.
type outsideTLS struct {
	credentials.TransportCredentials
	certificate *Certificate
}

// ServerHandshake implements credentials.TransportCredentials.
func (c outsideTLS) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if _, ok := conn.(inProcessConn); ok {
		return insecure.NewCredentials().ServerHandshake(conn) //nolint:wrapcheck // gRPC reads it
	}
	conn, info, err := c.TransportCredentials.ServerHandshake(conn)
	if secure, ok := info.(credentials.TLSInfo); ok && err == nil {
		conn = c.certificate.shown.add(conn, secure.State.PeerCertificates)
	}
	return conn, info, err //nolint:wrapcheck // gRPC reads it
}

// Clone implements credentials.TransportCredentials.
func (c outsideTLS) Clone() credentials.TransportCredentials {
	return outsideTLS{c.TransportCredentials.Clone(), c.certificate}
}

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
