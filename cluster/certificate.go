// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
)

// certificate is the one for clients, with the authorities whose certificates clients may
// show. It follows its files, which whoever renews them replaces while the node runs.
type certificate struct {
	certFile, keyFile string
	// caFile has the authorities; empty: clients are asked for no certificate.
	caFile  string
	log     *slog.Logger
	current atomic.Pointer[tls.Certificate]
	// authorities is nil without a caFile.
	authorities atomic.Pointer[x509.CertPool]
	// shown are the connections of clients that have shown a certificate.
	shown certified

	mu sync.Mutex // held while the files are read, by nobody whom a client waits for
}

func openCertificate(cfg Config, log *slog.Logger) (*certificate, error) {
	c := &certificate{certFile: cfg.TLSCert, keyFile: cfg.TLSKey, caFile: cfg.TLSClientCA, log: log}
	_, err := c.read()
	return c, err
}

// config returns how a server speaks TLS with clients, in one of the protocols. If
// isRequired, it refuses clients without a certificate; it always refuses those with a wrong one.
func (c *certificate) config(isRequired bool, protocols ...string) *tls.Config {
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

// renew implements renewable.
func (c *certificate) renew(context.Context) (changed bool, err error) { return c.readAgain() }

// readAgain is read, but for files that have their content only once. It closes the
// connections of clients whose certificates are no longer good.
func (c *certificate) readAgain() (changed bool, err error) {
	if !isPiped(c.certFile, c.keyFile) && (c.caFile == "" || !isPiped(c.caFile)) {
		changed, err = c.read()
	}
	c.shown.closeUnless(c.isGood)
	return changed, err
}

// read takes up files that have changed. Until certificate and key belong together, all stays
// as it was.
func (c *certificate) read() (changed bool, err error) {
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
func (c *certificate) isGood(shown []*x509.Certificate) bool {
	others := x509.NewCertPool()
	for _, other := range shown[1:] {
		others.AddCert(other)
	}
	_, err := shown[0].Verify(x509.VerifyOptions{
		Roots: c.authorities.Load(), Intermediates: others, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return err == nil
}

// tell implements renewable.
func (c *certificate) tell(changed bool, err error) {
	switch {
	case err != nil:
		c.log.Warn("the certificate for clients cannot be read again, and stays as it was",
			"certificate", c.certFile, "key", c.keyFile, "client_ca", c.caFile, "error", err)
	case changed:
		c.log.Info("new clients get the new certificate", "certificate", c.certFile, "ends", c.lifetime().Ends, "client_ca", c.caFile)
	}
}

func (c *certificate) lifetime() condition.Lifetime {
	leaf := c.current.Load().Leaf
	return condition.Lifetime{Begins: leaf.NotBefore, Ends: leaf.NotAfter}
}
