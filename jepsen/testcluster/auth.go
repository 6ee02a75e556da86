// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package testcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
)

// administrator is the identity of the harness.
const administrator = "jepsen"

// createCerts creates a CA and one certificate for all nodes. It returns the server arguments that
// enable TLS and client certificates.
func (r *Cluster) createCerts(ctx context.Context, nodes []localcluster.Node) (args []string, err error) {
	in := func(name string) string { return filepath.Join(r.dir, name) }
	hosts := make([]string, len(nodes))
	for i, n := range nodes {
		hosts[i], _, _ = net.SplitHostPort(n.Client)
	}
	r.Files.CA, r.AuthorityKey = in("ca.pem"), in("ca-key.pem")
	if err := r.command(ctx, "cert", "create-ca", "--dir", r.dir); err != nil {
		return nil, err
	}
	err = r.command(ctx, "cert", "create-node", "nodes", "--dir", r.dir, "--ca", r.Files.CA, "--ca-key", r.AuthorityKey, "--host", strings.Join(hosts, ","))
	return []string{"--tls-cert", in("nodes.pem"), "--tls-key", in("nodes-key.pem"), "--tls-client-ca", r.Files.CA}, err
}

// enableAuth makes the harness an administrator, and switches access control on.
func (r *Cluster) enableAuth(ctx context.Context) error {
	conn, err := r.Dial(client.Config{})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	for {
		r.Token, _, err = conn.Access().CreateAdminToken(ctx, administrator, 0)
		if err == nil {
			break
		}
		if !async.Sleep(ctx, retryDelay) { // a new cluster does not support tokens yet
			return fmt.Errorf("create an administrator: %w", err)
		}
	}
	file := filepath.Join(r.dir, "administrator.token")
	if err := os.WriteFile(file, []byte(r.Token+"\n"), 0o600); err != nil {
		return err
	}
	r.Files.Token = file
	admin, err := r.Dial(client.Config{})
	if err != nil {
		return err
	}
	return errors.Join(admin.Access().Enforce(ctx, true), admin.Close())
}

// Dial returns an administrator's client. Endpoints default to the whole cluster.
func (r *Cluster) Dial(cfg client.Config) (*client.Client, error) {
	if cfg.Endpoints == nil {
		cfg.Endpoints = r.Endpoints()
	}
	cfg.Files = r.Files
	return client.Dial(cfg)
}
