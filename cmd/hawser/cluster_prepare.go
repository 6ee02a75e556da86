// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
)

const (
	secretFile     = "secret"
	adminTokenFile = "admin-token"
	// nodesName is the name in the certificate that all nodes share.
	nodesName = "node"
)

func (p *program) clusterPrepare() *cli.Command {
	return &cli.Command{
		Name: "prepare", Usage: "make the secrets and certificates that a new cluster needs", ArgsUsage: "DIR",
		Description: `Creates DIR and writes each of these files, unless the file already exists:

   secret         the cluster secret: --cluster-secret-file of each node
   node.pem       a certificate that all nodes share: --tls-cert
   node-key.pem   its key: --tls-key
   ca.pem         trusts it: --tls-ca of clients, --tls-client-ca of nodes
   admin-token    the first administrator: --admin-token-file of each node,
                  --token-file of your own commands
   ca-key.pem     makes further certificates: keep it where no node is

Example:
   hawser cluster prepare keys --host n1.example.com,n2.example.com`,
		Flags:  []cli.Flag{hostFlag("the nodes"), validFlag("1y")},
		Action: p.runPrepare,
	}
}

func (p *program) runPrepare(c *cli.Context) error {
	hosts, err := certifiedHosts(c)
	if err != nil {
		return err
	}
	valid, err := validFor(c)
	if err != nil {
		return err
	}
	dir := config.InHome(c.Args().First())
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	in := func(file string) string { return filepath.Join(dir, file) }
	if err := errors.Join(
		unlessThere(in(secretFile), func() error { return writeFile(in(secretFile), []byte(peer.NewSecret()+"\n")) }),
		unlessThere(in(adminTokenFile), func() error { return writeFile(in(adminTokenFile), []byte(auth.NewToken()+"\n")) }),
		unlessThere(in(caFile), func() error {
			made, err := tlsutil.NewAuthority("Hawser", 10*365*day)
			return writePair(in(caFile), in(caKeyFile), made, err)
		}),
	); err != nil {
		return err
	}
	certFile, keyFile := certificateFiles(nodesName)
	if err := unlessThere(in(certFile), func() error {
		signer, err := tlsutil.OpenAuthority(in(caFile), in(caKeyFile))
		if err != nil {
			return err
		}
		made, err := signer.Node(nodesName, hosts, valid)
		return writePair(in(certFile), in(keyFile), made, err)
	}); err != nil {
		return err
	}
	if wantsJSON(c) {
		return p.writeJSON(map[string]string{"directory": dir})
	}
	say(p.stdout, "%s has what a new cluster needs. Copy all but %s to each node, and start it with\n"+
		"  --%s %s --%s %s --%s %s --%s %s\n", escape(dir), caKeyFile,
		flagSecretFile, secretFile, flagTLSCert, certFile, flagTLSKey, keyFile, flagAdminTokenFile, adminTokenFile)
	return nil
}

func isThere(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// unlessThere calls write unless a file exists at path.
func unlessThere(path string, write func() error) error {
	if isThere(path) {
		return nil
	}
	return write()
}

// writePair writes the key before the certificate, so that an existing certificate always has a
// key.
func writePair(certFile, keyFile string, made tlsutil.Made, err error) error {
	if err != nil {
		return err
	}
	if err := writeFile(keyFile, made.Key); err != nil {
		return err
	}
	return writeFile(certFile, made.Certificate)
}
