// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/authcmd"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: the three "cert create" commands produce certificates that work for mutual TLS. The node's
// certificate is valid for its hosts, and the client's certificate is not valid for any host. Keys
// are readable only by their owner, and no file is overwritten.
func TestCert_MakesACluster(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	authority := []string{"--dir", dir, "--ca", in("ca.pem"), "--ca-key", in("ca-key.pem")}
	lines := [][]string{
		{"cert", "create-ca", "--dir", dir},
		append([]string{"cert", "create-node", "n1", "--host", "n1.example,10.0.0.1,fd00::1"}, authority...),
		append([]string{"cert", "create-client", "team/ci@example"}, authority...),
	}
	for _, line := range lines {
		if got := command(t, nil, line...); got.Code != cmdutil.ExitOK || got.Stdout == "" {
			t.Fatalf("%q: %+v", line, got)
		}
		if got := command(t, nil, line...); got.Code != cmdutil.ExitFailure {
			t.Errorf("%q again: %+v", line, got)
		}
	}
	roots, err := tlsutil.Pool(in("ca.pem"))
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(in("*"))
	if err != nil || len(files) != 6 {
		t.Errorf("there are %v, %v", files, err)
	}
	for _, file := range files {
		if info, err := os.Stat(file); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", file, info.Mode(), err)
		}
	}
	for _, test := range []struct {
		file, host string
		usage      x509.ExtKeyUsage
		want       bool
	}{
		{"n1", "n1.example", x509.ExtKeyUsageServerAuth, true},
		{"n1", "10.0.0.1", x509.ExtKeyUsageServerAuth, true},
		{"n1", "fd00::1", x509.ExtKeyUsageServerAuth, true},
		{"n1", "localhost", x509.ExtKeyUsageServerAuth, true},
		{"n1", "", x509.ExtKeyUsageClientAuth, true}, // a node is a TLS client when it connects to other nodes
		{"n1", "n2.example", x509.ExtKeyUsageServerAuth, false},
		{"team-ci@example", "", x509.ExtKeyUsageClientAuth, true},
		{"team-ci@example", "", x509.ExtKeyUsageServerAuth, false},
	} {
		pair, err := tlsutil.KeyPair(in(test.file+".pem"), in(test.file+"-key.pem"))
		if err != nil {
			t.Fatal(err)
		}
		_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: test.host, KeyUsages: []x509.ExtKeyUsage{test.usage}})
		if (err == nil) != test.want {
			t.Errorf("%s for host %q and usage %d: %v", test.file, test.host, test.usage, err)
		}
	}
	shown := map[string]authcmd.CertificateView{}
	for _, file := range []string{"ca", "n1", "team-ci@example"} {
		shown[file] = cmdtest.Decode[[]authcmd.CertificateView](t, command(t, nil, "cert", "show", in(file+".pem"), "-o", "json").Stdout)[0]
	}
	if got := shown["team-ci@example"]; got.Kind != "client" || got.Name != "team/ci@example" || got.Issuer != "Hawser" {
		t.Errorf("the client's is shown as %+v", got)
	}
	if got := shown["n1"]; got.Kind != "node" || got.Name != "n1" || len(got.Hosts) != 6 {
		t.Errorf("the node's is shown as %+v", got)
	}
	if got := shown["ca"]; got.Kind != "authority" {
		t.Errorf("the authority's is shown as %+v", got)
	}
}

// Claim: unusable input is rejected at once with advice, and leaves no file.
func TestCert_Refusals(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	if got := command(t, nil, "cert", "create-ca", "--dir", dir, "--valid-for", "2d"); got.Code != cmdutil.ExitOK {
		t.Fatal(got.Stderr)
	}
	signed := func(words ...string) []string {
		return append(append([]string{"cert"}, words...), "--dir", dir, "--ca", in("ca.pem"), "--ca-key", in("ca-key.pem"))
	}
	if got := command(t, nil, signed("create-client", "a")...); got.Code != cmdutil.ExitOK {
		t.Fatal(got.Stderr)
	}
	made := cmdtest.Decode[[]authcmd.CertificateView](t, command(t, nil, "cert", "show", in("a.pem"), "-o", "json").Stdout)[0]
	if ends, err := time.Parse(time.RFC3339, made.Ends); err != nil || time.Until(ends) > 2*cmdutil.Day {
		t.Errorf("it outlives its authority: it ends at %s, %v", made.Ends, err)
	}
	for _, test := range []struct {
		line []string
		code int
	}{
		{signed("create-client", "two words"), cmdutil.ExitUsage},
		{signed("create-client", ""), cmdutil.ExitUsage},
		{signed("create-node", "N 1"), cmdutil.ExitUsage},
		{signed("create-node", "n1", "--host", "n1:7420"), cmdutil.ExitUsage},
		{signed("create-client", "b", "--valid-for", "0s"), cmdutil.ExitUsage},
		{signed("create-client", "b", "--valid-for", "-1d"), cmdutil.ExitUsage},
		{[]string{"cert", "create-client", "b", "--dir", dir, "--ca", in("a.pem"), "--ca-key", in("a-key.pem")}, cmdutil.ExitFailure},
		{[]string{"cert", "create-client", "b", "--dir", dir, "--ca", in("none"), "--ca-key", in("none")}, cmdutil.ExitFailure},
		{[]string{"cert", "show", in("a-key.pem")}, cmdutil.ExitFailure},
	} {
		if got := command(t, nil, test.line...); got.Code != test.code || got.Stderr == "" {
			t.Errorf("%q: %+v, want code %d", test.line, got, test.code)
		}
	}
	if files, err := filepath.Glob(in("*")); err != nil || len(files) != 4 {
		t.Errorf("there are %v, %v", files, err)
	}
}
