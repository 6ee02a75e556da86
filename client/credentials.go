// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
)

// readFiles validates the credential files, so that problems appear before the first call.
func (cfg Config) readFiles() error {
	if (cfg.Files.Certificate == "") != (cfg.Files.Key == "") {
		return configError("Files", "a certificate and its key must be set together; if one file contains both, set both to that file")
	}
	if cfg.TLS == nil && cfg.Files.CA == "" && cfg.Files.Certificate != "" {
		return configError("Files", "a client certificate requires TLS: set the nodes' CA certificate in CA (HAWSER_TLS_CA, --tls-ca)")
	}
	if _, err := cfg.tlsConfig(); err != nil {
		return configError("Files", err.Error())
	}
	if cfg.Token == "" && cfg.Files.Token != "" {
		if _, err := readToken(cfg.Files.Token); err != nil {
			return configError("Files.Token", err.Error())
		}
	}
	return nil
}

// tlsConfig builds the TLS configuration from the current content of the files.
func (cfg Config) tlsConfig() (*tls.Config, error) {
	secured := &tls.Config{MinVersion: tls.VersionTLS12}
	if cfg.TLS != nil {
		secured = cfg.TLS.Clone()
	}
	trust, err := tlsutil.Trust(cfg.Files.CA)
	if err != nil {
		return nil, err
	}
	if trust != nil {
		secured.RootCAs = trust.RootCAs
	}
	if cfg.Files.Certificate == "" {
		return secured, nil
	}
	pair, err := tlsutil.KeyPair(config.ExpandHome(cfg.Files.Certificate), config.ExpandHome(cfg.Files.Key))
	if err != nil {
		return nil, err
	}
	secured.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair, nil }
	return secured, nil
}

// reloadingCredentials implements transport credentials that reload the files for each connection. While the
// files are invalid, for example during a rotation, it uses the last valid ones.
type reloadingCredentials struct {
	cfg  Config
	last *lastTLS
}

type lastTLS struct {
	mu    sync.Mutex
	creds credentials.TransportCredentials
}

func newReloadingCredentials(cfg Config) credentials.TransportCredentials {
	r := reloadingCredentials{cfg, &lastTLS{}}
	r.current()
	return r
}

func (r reloadingCredentials) current() credentials.TransportCredentials {
	r.last.mu.Lock()
	defer r.last.mu.Unlock()
	if secured, err := r.cfg.tlsConfig(); err == nil {
		r.last.creds = credentials.NewTLS(secured)
	} else if r.last.creds == nil { // the files became invalid after Dial validated them; fail the handshake instead of falling back to other root certificates
		r.last.creds = failingCredentials{credentials.NewTLS(nil), err}
	}
	return r.last.creds
}

// ClientHandshake implements credentials.TransportCredentials.
func (r reloadingCredentials) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return r.current().ClientHandshake(ctx, authority, conn) //nolint:wrapcheck // gRPC needs the unwrapped error
}

// ServerHandshake implements credentials.TransportCredentials.
func (reloadingCredentials) ServerHandshake(net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("client credentials cannot be used by a server")
}

// Info implements credentials.TransportCredentials.
func (r reloadingCredentials) Info() credentials.ProtocolInfo {
	return credentials.NewTLS(r.cfg.TLS).Info()
}

// Clone implements credentials.TransportCredentials.
func (r reloadingCredentials) Clone() credentials.TransportCredentials { return r }

// OverrideServerName implements credentials.TransportCredentials.
func (reloadingCredentials) OverrideServerName(string) error {
	return errors.New("set Config.TLS.ServerName instead")
}

// failingCredentials implements transport credentials whose files cannot be read. Every handshake fails.
type failingCredentials struct {
	credentials.TransportCredentials
	err error
}

// ClientHandshake implements credentials.TransportCredentials.
func (b failingCredentials) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, b.err
}

const (
	// tokenReloadInterval is the interval at which the token file is reloaded.
	tokenReloadInterval = time.Second
	// maxToken is the maximum size of a token file in bytes.
	maxToken = 16 << 10
)

// readToken returns the token in a file. Its errors never include the file's content.
func readToken(file string) (string, error) {
	file = config.ExpandHome(file)
	if err := config.CheckPath(file); err != nil {
		return "", err
	}
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, maxToken+1))
	if err != nil {
		return "", err
	}
	token, err := config.Token(string(text))
	if err != nil {
		return "", fmt.Errorf("%s %w", file, err)
	}
	if token == "" || len(text) > maxToken {
		return "", fmt.Errorf("%s must contain exactly one token, but is empty or larger than 16 KiB", file)
	}
	return token, nil
}

// bearer adds the token to each call. It is safe for concurrent use.
type bearer struct {
	file string

	mu     sync.Mutex // guards the fields below
	token  string
	loaded time.Time
	// changes counts the replacements of the token.
	changes uint64
}

func newBearer(cfg Config) *bearer {
	if cfg.Token != "" {
		return &bearer{token: cfg.Token}
	}
	return &bearer{file: cfg.Files.Token}
}

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (b *bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + b.current()}, nil
}

func (b *bearer) current() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reloadLocked(tokenReloadInterval)
	return b.token
}

// serial returns a number that increases whenever the token changes.
func (b *bearer) serial() uint64 {
	if b.file == "" {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reloadLocked(tokenReloadInterval)
	return b.changes
}

// isOutdated reports whether err rejects a token that the file has replaced. serial is the result of
// [bearer.serial] before the rejected call or stream began.
func (b *bearer) isOutdated(serial uint64, err error) bool {
	if b.file == "" || hawser.CodeOf(err) != hawser.CodeUnauthenticated {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.changes == serial {
		b.reloadLocked(0)
	}
	return b.changes != serial
}

// reloadLocked reads the file, unless it was read within maxAge.
func (b *bearer) reloadLocked(maxAge time.Duration) {
	if b.file == "" || time.Since(b.loaded) < maxAge {
		return
	}
	b.loaded = time.Now()
	token, err := readToken(b.file)
	if err != nil { // keep the old token, because the file may be in the middle of a replacement
		return
	}
	if token != b.token {
		b.token = token
		b.changes++
	}
}

// RequireTransportSecurity implements credentials.PerRPCCredentials. It returns false because
// connections to the local machine, or through a proxy that adds TLS, are in plain text.
func (*bearer) RequireTransportSecurity() bool { return false }
