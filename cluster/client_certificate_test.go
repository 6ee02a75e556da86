// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

const lifetime = 24 * time.Hour

// testAuthority is a CA that stores each certificate in a directory, in the files NAME and
// NAME-key.
type testAuthority struct {
	*tlsutil.Authority
	dir, name string
}

func newAuthority(t *testing.T, dir, name string) testAuthority {
	t.Helper()
	a := testAuthority{dir: dir, name: name}
	made, err := tlsutil.NewAuthority(name, lifetime)
	a.save(t, name, made, err)
	if a.Authority, err = tlsutil.OpenAuthority(a.files(name)); err != nil {
		t.Fatal(err)
	}
	return a
}

func (a testAuthority) files(name string) (certificate, key string) {
	return filepath.Join(a.dir, name), filepath.Join(a.dir, name+"-key")
}

// save writes a certificate and its key, replacing existing files.
func (a testAuthority) save(t *testing.T, name string, made tlsutil.Issued, err error) {
	t.Helper()
	certificate, key := a.files(name)
	if err = errors.Join(err, os.WriteFile(certificate, made.Certificate, 0o600), os.WriteFile(key, made.Key, 0o600)); err != nil {
		t.Fatal(err)
	}
}

// pair returns a client or node certificate, which it signs after applying change.
func (a testAuthority) pair(t *testing.T, change func(*x509.Certificate)) tls.Certificate {
	t.Helper()
	made, err := a.Client("ci", lifetime)
	a.save(t, "client", made, err)
	pair, err := tlsutil.KeyPair(a.files("client"))
	if err != nil {
		t.Fatal(err)
	}
	signer, err := tlsutil.KeyPair(a.files(a.name))
	if err != nil {
		t.Fatal(err)
	}
	template := *pair.Leaf
	template.SerialNumber = big.NewInt(time.Now().UnixNano())
	change(&template)
	der, err := x509.CreateCertificate(rand.Reader, &template, signer.Leaf, pair.Leaf.PublicKey, signer.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: pair.PrivateKey}
}

// secured returns an option that gives nodes a certificate signed by a, and makes them authenticate
// clients by certificate.
func (a testAuthority) secured(t *testing.T, isRequired bool) hawsertest.Option {
	t.Helper()
	made, err := a.Node("n1", nil, lifetime)
	a.save(t, "node", made, err)
	return hawsertest.WithConfig(func(cfg *cluster.Config) {
		cfg.TLSCert, cfg.TLSKey = a.files("node")
		cfg.TLSClientCA, _ = a.files(a.name)
		cfg.TLSClientRequired = isRequired
	})
}

func (a testAuthority) trust(t *testing.T, shown ...tls.Certificate) *tls.Config {
	t.Helper()
	file, _ := a.files(a.name)
	roots, err := tlsutil.Pool(file)
	if err != nil {
		t.Fatal(err)
	}
	// The client presents its certificate regardless of the CAs that the node lists.
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if len(shown) > 0 {
			return &shown[0], nil
		}
		return new(tls.Certificate), nil
	}}
}

// Claim: the client and HTTP ports reject old TLS versions, and certificates that are from another
// CA, expired, not yet valid or for another purpose. They accept clients without a certificate
// unless one is required. On the HTTP port the first byte selects TLS.
func TestNode_ClientCertificates(t *testing.T) {
	aged.Exempt(t, "the client that ages a cluster does not use TLS")
	own, other := newAuthority(t, t.TempDir(), "own"), newAuthority(t, t.TempDir(), "other")
	same := func(*x509.Certificate) {}
	good := own.pair(t, same)
	configs := []struct {
		name               string
		cfg                *tls.Config
		optional, required bool
	}{
		{"no certificate", own.trust(t), true, false},
		{"good", own.trust(t, good), true, true},
		{"another authority's", own.trust(t, other.pair(t, same)), false, false},
		{"ended", own.trust(t, own.pair(t, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) })), false, false},
		{"not begun", own.trust(t, own.pair(t, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) })), false, false},
		{"a server's", own.trust(t, own.pair(t, func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} })), false, false},
		{"tls 1.1", &tls.Config{RootCAs: own.trust(t).RootCAs, MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11}, false, false}, //nolint:gosec // the node must refuse it
	}
	for _, isRequired := range []bool{false, true} {
		c := hawsertest.StartCluster(t, 1, simtest.Alone, own.secured(t, isRequired))
		for _, test := range configs {
			want := test.optional
			if isRequired {
				want = test.required
			}
			at := fmt.Sprintf("%s, required %v", test.name, isRequired)
			if _, err := askHealth("https://"+c.Node(0).HTTPAddr(), test.cfg); (err == nil) != want {
				t.Errorf("%s: https: %v", at, err)
			}
			if err := greet(c.Endpoint(0), test.cfg); (err == nil) != want {
				t.Errorf("%s: client port: %v", at, err)
			}
		}
		if _, err := askHealth("http://"+c.Node(0).HTTPAddr(), nil); err != nil {
			t.Errorf("http: %v", err)
		}
	}
}

func askHealth(url string, cfg *tls.Config) (string, error) {
	transport := &http.Transport{TLSClientConfig: cfg, DisableKeepAlives: true}
	resp, err := (&http.Client{Transport: transport, Timeout: 30 * time.Second}).Get(url + "/healthz")
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}

// greet connects to the client port, and returns the error if the node closes the connection before
// sending anything.
func greet(address string, cfg *tls.Config) error {
	cfg = cfg.Clone()
	cfg.NextProtos = []string{"h2"}
	conn, err := tls.Dial("tcp", address, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if _, err := conn.Write([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00")); err != nil {
		return err
	}
	_, err = io.ReadFull(conn, make([]byte, 9)) // the server's settings frame; TLS 1.3 reports a refusal here
	return err
}

// Claim: the client CA can change while the node runs. Clients with a certificate from the new CA
// lose no call, and the connections of other clients are closed.
func TestNode_ClientAuthorityChanges(t *testing.T) {
	aged.Exempt(t, "the client that ages a cluster does not use TLS")
	dir := t.TempDir()
	first, next := newAuthority(t, dir, "first"), newAuthority(t, dir, "next")
	c := hawsertest.StartCluster(t, 1, simtest.Alone, first.secured(t, true))
	roots := first.trust(t).RootCAs
	var shown atomic.Pointer[tls.Certificate]
	show := func(pair tls.Certificate) { shown.Store(&pair) }
	show(first.pair(t, func(*x509.Certificate) {}))
	changing := &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return shown.Load(), nil
	}}
	a := connect(t, c, changing).Agent("a")
	old := connect(t, c, first.trust(t, *shown.Load())).Agent("b")
	for _, agent := range []*client.Agent{a, old} {
		if _, err := agent.Save(t.Context(), []byte("1")); err != nil {
			t.Fatal(err)
		}
	}
	file, _ := first.files("first")
	both := ""
	for _, name := range []string{"first", "next"} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		both += string(text)
	}
	replace := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c.Node(0).Reload()
	}
	replace(both)
	if _, err := old.Save(t.Context(), []byte("2")); err != nil {
		t.Errorf("with both authorities: %v", err)
	}
	show(next.pair(t, func(*x509.Certificate) {}))
	replace(both[strings.LastIndex(both, "-----BEGIN"):])
	if _, err := a.Save(t.Context(), []byte("3")); err != nil {
		t.Errorf("a client with a new certificate: %v", err)
	}
	c.Eventually("the connection of the client with an old certificate ends", func() error {
		if _, err := old.Save(t.Context(), []byte("3"), client.Overwrite()); err == nil {
			return errors.New("it saves")
		}
		return nil
	})
}

func connect(t *testing.T, c *hawsertest.Cluster, cfg *tls.Config) *client.Client {
	t.Helper()
	conn, err := client.Dial(client.Config{Endpoints: []string{c.Endpoint(0)}, TLS: cfg, RequestTimeout: 3 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}
