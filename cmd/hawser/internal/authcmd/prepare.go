// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authcmd

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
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

// ClusterPrepareCommand returns the "hawser cluster prepare" command.
func ClusterPrepareCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "prepare", Usage: "create the secrets and certificates for a new cluster", ArgsUsage: "DIR",
		Description: `Creates DIR and writes each of these files, unless the file already exists:

   secret         the cluster secret, for --cluster-secret-file of each node
   node.pem       a certificate that all nodes share, for --tls-cert
   node-key.pem   the key of node.pem, for --tls-key
   ca.pem         the CA certificate, for --tls-ca of clients and
                  --tls-client-ca of nodes
   admin-token    the first administrator's token, for --admin-token-file of
                  each node and --token-file of your own commands
   ca-key.pem     the CA key, which signs certificates; do not copy it to nodes

Example:
   hawser cluster prepare keys --host n1.example.com,n2.example.com`,
		Flags:  []cli.Flag{hostFlag("the nodes"), validFlag("1y")},
		Action: func(c *cli.Context) error { return runPrepare(env, c) },
	}
}

func runPrepare(env *cmdutil.Env, c *cli.Context) error {
	hosts, err := certifiedHosts(c)
	if err != nil {
		return err
	}
	valid, err := validFor(c)
	if err != nil {
		return err
	}
	dir := config.ExpandHome(c.Args().First())
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	in := func(file string) string { return filepath.Join(dir, file) }
	if err := errors.Join(
		writeIfMissing(in(secretFile), func() error { return cmdutil.WriteFile(in(secretFile), []byte(peer.NewSecret()+"\n")) }),
		writeIfMissing(in(adminTokenFile), func() error { return cmdutil.WriteFile(in(adminTokenFile), []byte(auth.NewToken()+"\n")) }),
		writeIfMissing(in(caFile), func() error {
			issued, err := tlsutil.NewAuthority("Hawser", 10*365*cmdutil.Day)
			return writePair(in(caFile), in(caKeyFile), issued, err)
		}),
	); err != nil {
		return err
	}
	certFile, keyFile := certificateFiles(nodesName)
	if err := writeIfMissing(in(certFile), func() error {
		signer, err := tlsutil.OpenAuthority(in(caFile), in(caKeyFile))
		if err != nil {
			return err
		}
		issued, err := signer.Node(nodesName, hosts, valid)
		return writePair(in(certFile), in(keyFile), issued, err)
	}); err != nil {
		return err
	}
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(map[string]string{"directory": dir})
	}
	cmdutil.Notef(env.Stdout, "%s contains the files for a new cluster. Copy every file except %s to each node, and start the node with\n"+
		"  --%s %s --%s %s --%s %s --%s %s\n", cmdutil.Escape(dir), caKeyFile,
		cmdutil.FlagSecretFile, secretFile, cmdutil.FlagTLSCert, certFile, cmdutil.FlagTLSKey, keyFile, cmdutil.FlagAdminTokenFile, adminTokenFile)
	return nil
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// writeIfMissing calls write unless a file exists at path.
func writeIfMissing(path string, write func() error) error {
	if fileExists(path) {
		return nil
	}
	return write()
}

// writePair writes a certificate and its key, unless err is set. It writes the key first, so that a
// certificate file never exists without its key.
func writePair(certFile, keyFile string, issued tlsutil.Issued, err error) error {
	if err != nil {
		return err
	}
	if err := cmdutil.WriteFile(keyFile, issued.Key); err != nil {
		return err
	}
	return cmdutil.WriteFile(certFile, issued.Certificate)
}
