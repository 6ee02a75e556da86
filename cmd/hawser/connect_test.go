// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: an invalid port and an invalid --tls-ca file are rejected immediately. An oversized file
// is not read to its end.
func TestClientConfig_RefusesAtOnce(t *testing.T) {
	large := filepath.Join(t.TempDir(), "large")
	if err := os.WriteFile(large, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(large, 1<<40); err != nil {
		t.Skip(err)
	}
	for _, test := range []struct {
		words, text string
		code        int
	}{
		{"--endpoints 127.0.0.1:7420,127.0.0.1:999999", "port from 1 to 65535", cmdutil.ExitUsage},
		{"--endpoints 127.0.0.1:0", "port from 1 to 65535", cmdutil.ExitUsage},
		{"--tls-ca " + large, "too large for a certificate file", cmdutil.ExitFailure},
	} {
		got := command(t, nil, append(strings.Fields("state show a --timeout 1h"), strings.Fields(test.words)...)...)
		if got.Code != test.code || !strings.Contains(got.Stderr, test.text) {
			t.Errorf("%s: %+v", test.words, got)
		}
	}
}

// Claim: an address list is parsed correctly even if it has surrounding characters, as when it was
// read from a file.
func TestSplitAddresses(t *testing.T) {
	want := []string{"a:1", "b:2"}
	for _, list := range []string{"a:1,b:2", " a:1 , b:2,", "\ufeffa:1,b:2\r\n", "a:1,b:2,a:1"} {
		if got := config.Addresses(list); !slices.Equal(got, want) {
			t.Errorf("%q gives %q", list, got)
		}
	}
}

// Claim: if a proxy cannot reach the nodes, the first line of the error names the proxy without its
// password.
func TestReason_ProxyIsNamed(t *testing.T) {
	t.Parallel()
	got := cmdtest.Execute(t, cmdtest.Program(t), "", []string{"HTTPS_PROXY=http://me:hunter2@127.0.0.1:1"}, "state", "versions", "a", "--timeout", "1s", "--endpoints", "hawser.invalid:7420")
	first, _, _ := strings.Cut(got.Stderr, "\n")
	if got.Code != cmdutil.ExitUnavailable || !strings.HasPrefix(first, "hawser: through the proxy http://[hidden]@127.0.0.1:1 from HTTPS_PROXY: ") || !strings.Contains(got.Stderr, "NO_PROXY") {
		t.Errorf("exit code %d: %s", got.Code, got.Stderr)
	}
}

// Claim: the error of a failed TLS connection begins with the cause, and keeps its exit code. A
// permanent TLS error is returned without waiting for the timeout. Method: fake servers that
// perform only the TLS handshake.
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
		{secure.Listener.Addr().String(), "", "hawser: the node closed a connection without TLS", "2s"},
		{secure.Listener.Addr().String(), "system", "hawser: the certificate of the node is not signed by an authority", "1m"},
		{"localhost:" + port, trusted, "hawser: the certificate of the node is not valid for its address", "1m"},
		{plain.Listener.Addr().String(), trusted, "hawser: the node does not use TLS", "1m"},
	} {
		got := command(t, nil, "state", "versions", "a", "--timeout", test.timeout, "--endpoints", test.endpoint, "--tls-ca", test.ca)
		if got.Code != cmdutil.ExitUnavailable || !strings.HasPrefix(got.Stderr, test.says) || strings.Contains(got.Stderr, "check that nodes are running") {
			t.Errorf("exit code %d, %s\nwant %s", got.Code, got.Stderr, test.says)
		}
	}
}

// Claim: a node accepts a certificate and key that a Windows editor saved in one file. A client
// accepts a certificate without line breaks. A node's error explains why an invalid file is
// rejected.
func TestServer_CertificateAsSaved(t *testing.T) {
	t.Parallel()
	source := httptest.NewTLSServer(nil) // only the server's certificate is needed, which is valid for 127.0.0.1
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
	if got.Code != cmdutil.ExitOK {
		t.Error(got.Stderr)
	}
	encrypted := save("encrypted", strings.ReplaceAll(key, "PRIVATE", "ENCRYPTED PRIVATE"))
	node = startNode(t, singleNodeArgs(t.TempDir(), "--tls-cert", both, "--tls-key", encrypted)...)
	if code := waitExit(t, node); code == cmdutil.ExitOK || !strings.Contains(node.Tail(4000), "the key in "+encrypted+" is encrypted") {
		t.Errorf("exit code %d\n%s", code, node.Tail(4000))
	}
}

// reader is a slow consumer of a command's output.
type reader struct {
	bytes.Buffer
	read func()
}

func (r *reader) Write(p []byte) (int, error) {
	r.read()
	return r.Buffer.Write(p)
}

// Claim: a slow consumer gets the whole list while the client probes a node that is down.
func TestStreaming_SlowConsumerWhileANodeIsDown(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		ctx := cmdutil.WithDial(t.Context(), simtest.Client)
		const agents, timeout = 150, 5 * time.Second // two pages of results
		cluster := simtest.StartCluster(t, 3, simtest.InMemory)
		for i := range agents {
			if _, err := cluster.Client().Agent(fmt.Sprintf("a%d", i)).Save(t.Context(), nil); err != nil {
				t.Fatal(err)
			}
		}
		cluster.Kill((cluster.Leader() + 1) % cluster.Size())

		endpoints := strings.Join([]string{cluster.Endpoint(0), cluster.Endpoint(1), cluster.Endpoint(2)}, ",")
		words := []string{"hawser", "agent", "list", "--limit", "0", "-o", "json", "--endpoints", endpoints, "--timeout", timeout.String()}
		out := &reader{read: sync.OnceFunc(func() { time.Sleep(timeout + 2*time.Second) })}
		var stderr bytes.Buffer
		code := run(ctx, words, strings.NewReader(""), out, &stderr, cmdtest.NoEnv)
		if code != cmdutil.ExitOK {
			t.Fatalf("code %d: %s", code, &stderr)
		}
		if listed := cmdtest.Decode[[]cmdutil.AgentView](t, out.String()); len(listed) != agents {
			t.Errorf("%d agents, want %d", len(listed), agents)
		}
	})
}

// Claim: a long response may take longer than --timeout in total. The error distinguishes a node
// that stalls during the response from a node that is down.
func TestStreaming_TimeoutPerMessage(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		ctx := cmdutil.WithDial(t.Context(), simtest.Client)
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		for i := range 250 { // enough agents for three pages of results
			if _, err := cluster.Client().Agent(fmt.Sprintf("a%d", i)).Save(t.Context(), nil); err != nil {
				t.Fatal(err)
			}
		}
		list := func(timeout string, read func()) cmdtest.Result {
			out, stderr := &reader{read: read}, new(bytes.Buffer)
			words := []string{"hawser", "agent", "list", "--limit", "0", "-o", "json", "--endpoints", cluster.Endpoint(0), "--timeout", timeout}
			code := run(ctx, words, strings.NewReader(""), out, stderr, cmdtest.NoEnv)
			return cmdtest.Result{Code: code, Stdout: out.String(), Stderr: stderr.String()}
		}

		pieces := 0
		got := list("3s", func() {
			if pieces++; pieces <= 4 {
				time.Sleep(time.Second) // together, these pauses exceed --timeout
			}
		})
		if got.Code != cmdutil.ExitOK {
			t.Fatalf("code %d after %d pieces: %s", got.Code, pieces, got.Stderr)
		}
		if all := cmdtest.Decode[[]cmdutil.AgentView](t, got.Stdout); len(all) != 250 || pieces < 4 {
			t.Errorf("%d agents in %d pieces", len(all), pieces)
		}

		const stallHint = "a node responded, but then sent nothing for 1s; increase --timeout to wait longer"
		got = list("1s", func() { cluster.Freeze(0) })
		if got.Code != cmdutil.ExitUnavailable || !strings.Contains(got.Stderr, stallHint) {
			t.Errorf("a node that stops in between: code %d, %s", got.Code, got.Stderr)
		}
		got = list("1s", func() {})
		if got.Code != cmdutil.ExitUnavailable || !strings.Contains(got.Stderr, "check that nodes are running there") {
			t.Errorf("a node that never answers: code %d, %s", got.Code, got.Stderr)
		}
	})
}
