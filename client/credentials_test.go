// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
)

// Claim: a client authenticates with the current content of its credential files. Method: a server
// records its callers and closes connections after a short time. All files and the server's
// certificate are replaced at once.
func TestFiles_FollowChanges(t *testing.T) {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	var serving atomic.Pointer[tls.Certificate]
	replace := func(name string) {
		t.Helper()
		ca, err := tlsutil.NewAuthority(name, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		write := func(file string, data ...[]byte) {
			err = errors.Join(err, os.WriteFile(in(file), slices.Concat(data...), 0o600))
		}
		write("ca", ca.Certificate)
		write("ca-key", ca.Key)
		signer, openErr := tlsutil.OpenAuthority(in("ca"), in("ca-key"))
		if err = errors.Join(err, openErr); err != nil {
			t.Fatal(err)
		}
		node, nodeErr := signer.Node("n1", nil, time.Hour)
		own, ownErr := signer.Client(name, time.Hour)
		write("node", node.Certificate, node.Key)
		write("client", own.Certificate, own.Key)
		write("token", []byte("\ufefftoken-of-"+name+"\r\n"))
		pair, pairErr := tlsutil.KeyPair(in("node"), in("node"))
		if err = errors.Join(err, nodeErr, ownErr, pairErr); err != nil {
			t.Fatal(err)
		}
		serving.Store(pair)
	}
	replace("one")
	var seen atomic.Value
	server := grpc.NewServer(
		grpc.Creds(credentials.NewTLS(&tls.Config{
			MinVersion: tls.VersionTLS12, ClientAuth: tls.RequireAnyClientCert,
			GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return serving.Load(), nil },
		})),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionAge: 50 * time.Millisecond, MaxConnectionAgeGrace: time.Second}),
		grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			md, _ := metadata.FromIncomingContext(stream.Context())
			from, _ := peer.FromContext(stream.Context())
			info, _ := from.AuthInfo.(credentials.TLSInfo)
			seen.Store(strings.Join(md.Get("authorization"), ",") + " of " + info.State.PeerCertificates[0].Subject.CommonName)
			return status.Error(codes.Unimplemented, "it notes who calls")
		}))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	t.Cleanup(func() { server.Stop(); <-served })
	cfg := client.Config{
		Endpoints: []string{listener.Addr().String()}, RequestTimeout: 200 * time.Millisecond,
		Files: client.Files{CA: in("ca"), Certificate: in("client"), Key: in("client"), Token: in("token")},
	}
	c, err := client.Dial(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	for _, name := range []string{"one", "two"} {
		if name != "one" {
			replace(name)
		}
		want := "Bearer token-of-" + name + " of " + name
		for deadline := time.Now().Add(30 * time.Second); seen.Load() != want; {
			_, err := c.Cluster().Status(t.Context())
			if time.Now().After(deadline) {
				t.Fatalf("the server sees %v, want %q; %v", seen.Load(), want, err)
			}
		}
	}
	for _, bad := range []client.Config{
		{Files: client.Files{CA: in("none")}},
		{Files: client.Files{CA: in("ca"), Certificate: in("client")}},
		{Files: client.Files{Certificate: in("client"), Key: in("client")}}, // a client certificate without a CA is invalid
		{Files: client.Files{Token: in("ca")}},
		{Token: "two words"},
	} {
		if _, err := client.Dial(bad); !errors.Is(err, hawser.ErrInvalid) || strings.Contains(err.Error(), "words") {
			t.Errorf("%+v: %v", bad.Files, err)
		}
	}
}
