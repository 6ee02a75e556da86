// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/x509"
	"encoding/pem"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// Claim: an error begins with its TLS cause, and keeps its exit code. A permanent TLS error is
// returned without waiting for the timeout. Method: servers that only perform the handshake, which
// is as far as these calls get.
func TestTLSCause_IsNamedFirst(t *testing.T) {
	t.Parallel()
	secure, plain := httptest.NewUnstartedServer(nil), httptest.NewServer(nil)
	secure.EnableHTTP2 = true // required by gRPC
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	t.Cleanup(secure.Close)
	t.Cleanup(plain.Close)
	trusted := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(trusted, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	_, port, _ := strings.Cut(secure.Listener.Addr().String(), ":")
	for _, test := range []struct{ endpoint, ca, says, timeout string }{
		{secure.Listener.Addr().String(), "", "hawser: the node has closed a connection without TLS", "2s"},
		{secure.Listener.Addr().String(), "system", "hawser: the certificate of the node is not signed by an authority", "1m"},
		{"localhost:" + port, trusted, "hawser: the certificate of the node is not valid for its address", "1m"},
		{plain.Listener.Addr().String(), trusted, "hawser: the node does not use TLS", "1m"},
	} {
		got := command(t, nil, "state", "versions", "a", "--timeout", test.timeout, "--endpoints", test.endpoint, "--tls-ca", test.ca)
		if got.code != cmdutil.ExitUnavailable || !strings.HasPrefix(got.stderr, test.says) || strings.Contains(got.stderr, "check that nodes run") {
			t.Errorf("exit code %d, %s\nwant %s", got.code, got.stderr, test.says)
		}
	}
}

// Claim: a node accepts a certificate and key that a Windows editor saved in one file, a command
// accepts a certificate on a single line, and a node explains an invalid file.
func TestServer_CertificateAsSaved(t *testing.T) {
	t.Parallel()
	source := httptest.NewTLSServer(nil) // for its certificate, which is valid for 127.0.0.1
	t.Cleanup(source.Close)
	der, err := x509.MarshalPKCS8PrivateKey(source.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	key := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	certificate := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: source.Certificate().Raw}))
	dir := t.TempDir()
	save := func(name, text string) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	both := save("both", "\ufeff"+strings.ReplaceAll(key+certificate, "\n", "\r\n"))
	node := startNode(t, singleNodeArgs(t.TempDir(), "--tls-cert", both, "--tls-key", both)...)
	waitLog(t, node, "node belongs to the cluster")
	address := regexp.MustCompile(`msg="node started".* client=(\S+)`).FindStringSubmatch(node.Tail(1 << 20))
	if address == nil {
		t.Fatal(node.Tail(4000))
	}
	got := command(t, nil, "state", "save", "a", "-f", both, "--endpoints", address[1], "--tls-ca", save("line", strings.ReplaceAll(certificate, "\n", " ")))
	if got.code != cmdutil.ExitOK {
		t.Error(got.stderr)
	}
	encrypted := save("encrypted", strings.ReplaceAll(key, "PRIVATE", "ENCRYPTED PRIVATE"))
	node = startNode(t, singleNodeArgs(t.TempDir(), "--tls-cert", both, "--tls-key", encrypted)...)
	if code := waitExit(t, node); code == cmdutil.ExitOK || !strings.Contains(node.Tail(4000), "the key in "+encrypted+" is encrypted") {
		t.Errorf("exit code %d\n%s", code, node.Tail(4000))
	}
}
