// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authcmd

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
)

const (
	flagCA       = "ca"
	flagCAKey    = "ca-key"
	flagHost     = "host"
	flagValidFor = "valid-for"

	caFile    = "ca.pem"
	caKeyFile = "ca-key.pem"
)

// CertCommand returns the "hawser cert" command.
func CertCommand(env *cmdutil.Env) *cli.Command {
	return cmdutil.Group("cert", "create and show certificates for nodes and clients",
		cmdutil.Offline(certCreateCACommand(env)), cmdutil.Offline(certCreateNodeCommand(env)), cmdutil.Offline(certCreateClientCommand(env)), cmdutil.Offline(certShowCommand(env)))
}

func dirFlag() cli.Flag {
	return &cli.StringFlag{Name: cmdutil.FlagDir, Value: ".", Usage: "write the files to `DIR`, which must exist"}
}

func validFlag(value string) cli.Flag {
	return &cli.StringFlag{Name: flagValidFor, Value: value, Usage: "`TIME` until the certificate expires, such as 30d or 2w"}
}

// authorityFlags returns the flags that select the certificate authority.
func authorityFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: flagCA, Value: caFile, Usage: "`FILE` with the certificate of the signing CA"},
		&cli.StringFlag{Name: flagCAKey, Value: caKeyFile, Usage: "`FILE` with the private key of the signing CA"},
	}
}

func certCreateCACommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "create-ca", Usage: "create a certificate authority (CA) for a cluster",
		Description: `Writes ca.pem and ca-key.pem. Give ca.pem to every node and client. ca-key.pem
signs certificates, so do not store it on nodes or clients. Existing files are never
overwritten.

Example:
   hawser cert create-ca --dir certs`,
		Flags: []cli.Flag{dirFlag(), validFlag("10y")},
		Action: func(c *cli.Context) error {
			valid, err := validFor(c)
			if err != nil {
				return err
			}
			issued, err := tlsutil.NewAuthority("Hawser", valid)
			if err != nil {
				return err
			}
			return writeCertificate(env, c, "ca", issued, "next, for each node: hawser cert create-node NAME --host HOST")
		},
	}
}

func certCreateNodeCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "create-node", Usage: "create a node certificate", ArgsUsage: "NAME",
		Description: `NAME is the node's --name. The certificate is valid for the hosts in --host and
for localhost. Writes NAME.pem and NAME-key.pem.

Example:
   hawser cert create-node n1 --host n1.example.com,10.0.0.1`,
		Flags: append([]cli.Flag{
			hostFlag("the node"), dirFlag(), validFlag("1y"),
		}, authorityFlags()...),
		Action: func(c *cli.Context) error {
			name := cmdutil.NodeName(c.Args().First())
			if err := datadir.CheckNodeName(name); err != nil {
				return cmdutil.UsageError(err.Error())
			}
			hosts, err := certifiedHosts(c)
			if err != nil {
				return err
			}
			signer, valid, err := openAuthority(c)
			if err != nil {
				return err
			}
			issued, err := signer.Node(name, hosts, valid)
			if err != nil {
				return err
			}
			certFile, keyFile := certificateFiles(name)
			return writeCertificate(env, c, name, issued, fmt.Sprintf(
				"next: copy both files and %s to the node, and start the node with %s", filepath.Base(c.String(flagCA)),
				cmdutil.ShellQuote([]string{"--tls-cert", certFile, "--tls-key", keyFile, "--tls-client-ca", filepath.Base(c.String(flagCA))})))
		},
	}
}

func hostFlag(of string) cli.Flag {
	return &cli.StringSliceFlag{Name: flagHost, Usage: "host names and IP `ADDRESSES` by which clients reach " + of + "; comma-separated or repeated; *.DOMAIN is a wildcard"}
}

func certifiedHosts(c *cli.Context) ([]string, error) {
	hosts := config.Addresses(c.StringSlice(flagHost)...)
	for i, host := range hosts {
		var err error
		if hosts[i], err = certifiedHost(host); err != nil {
			return nil, err
		}
	}
	return hosts, nil
}

// certifiedHost validates a host name, an IP address or a wildcard such as *.example.com, and
// returns its ASCII form.
func certifiedHost(host string) (string, error) {
	name, isWildcard := strings.CutPrefix(host, "*.")
	if strings.Contains(name, "*") || isWildcard && (name == "" || name[0] == '.' || net.ParseIP(name) != nil) {
		return "", cmdutil.UsageErrorf("--%s %q: a wildcard must be the whole first label of a host name, as in *.example.com", flagHost, host)
	}
	if strings.Contains(name, "/") || strings.Count(name, ":") == 1 {
		return "", cmdutil.UsageErrorf("--%s %q: must be a host name or an IP address, without a port", flagHost, host)
	}
	ascii, err := gateway.ASCIIHost(name)
	if err != nil {
		return "", cmdutil.UsageErrorf("--%s: %v", flagHost, err)
	}
	return strings.TrimSuffix(host, name) + ascii, nil
}

func certCreateClientCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "create-client", Usage: "create a client certificate", ArgsUsage: "NAME",
		Description: `NAME is the client's identity. Nodes with --tls-client-ca read it from the
certificate. Writes NAME.pem and NAME-key.pem, and also ca.pem if DIR does not contain
it.

Example:
   hawser cert create-client ci-runner --valid-for 30d`,
		Flags: append([]cli.Flag{
			dirFlag(), validFlag("90d"), &cli.BoolFlag{Name: flagIfMissing, Usage: "succeed without changes if the certificate exists"},
		}, authorityFlags()...),
		Action: func(c *cli.Context) error {
			dir := config.ExpandHome(c.String(cmdutil.FlagDir))
			if own, _ := certificateFiles(c.Args().First()); c.Bool(flagIfMissing) && fileExists(filepath.Join(dir, own)) {
				return nil
			}
			signer, valid, err := openAuthority(c)
			if err != nil {
				return err
			}
			issued, err := signer.Client(c.Args().First(), valid)
			if err != nil {
				return err
			}
			if trusted := filepath.Join(dir, caFile); !fileExists(trusted) {
				text, err := os.ReadFile(config.ExpandHome(c.String(flagCA)))
				if err == nil {
					err = writeNew(trusted, text)
				}
				if err != nil {
					return err
				}
			}
			certFile, keyFile := certificateFiles(c.Args().First())
			return writeCertificate(env, c, c.Args().First(), issued, fmt.Sprintf(
				"next: copy both files and %s to the client, and connect with %s", filepath.Base(c.String(flagCA)),
				cmdutil.ShellQuote([]string{"--tls-client-cert", certFile, "--tls-client-key", keyFile, "--tls-ca", filepath.Base(c.String(flagCA))})))
		},
	}
}

// validFor parses --valid-for, which also accepts the unit y for 365 days.
func validFor(c *cli.Context) (time.Duration, error) {
	text := c.String(flagValidFor)
	var years int
	if n, err := fmt.Sscanf(text, "%dy", &years); n == 1 && err == nil && text == fmt.Sprintf("%dy", years) && years > 0 && years <= 100 {
		return time.Duration(years) * 365 * cmdutil.Day, nil
	}
	valid, err := cmdutil.ParseAge(flagValidFor, text)
	if err == nil && valid == 0 {
		err = cmdutil.UsageErrorf("--%s %s: must be positive", flagValidFor, text)
	}
	return valid, err
}

// openAuthority returns the certificate authority and the validity period for a new certificate.
func openAuthority(c *cli.Context) (*tlsutil.Authority, time.Duration, error) {
	valid, err := validFor(c)
	if err != nil {
		return nil, 0, err
	}
	signer, err := tlsutil.OpenAuthority(config.ExpandHome(c.String(flagCA)), config.ExpandHome(c.String(flagCAKey)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, cmdutil.WithHint(err, "create a CA with \"hawser cert create-ca\", or specify its files with --%s and --%s", flagCA, flagCAKey)
	}
	return signer, valid, err
}

// certificateFiles returns the file names of the certificate and the key for name.
func certificateFiles(name string) (certFile, keyFile string) {
	name = strings.Map(func(r rune) rune {
		if strings.ContainsRune(`/\:*?"<>|`, r) {
			return '-'
		}
		return r
	}, strings.TrimLeft(name, ".-"))
	if name == "" {
		name = "certificate"
	}
	return name + ".pem", name + "-key.pem"
}

// newCertificateView is the JSON form of a new certificate. Keys are stable: add, never rename.
type newCertificateView struct {
	Certificate string `json:"certificate"`
	Key         string `json:"key"`
	Ends        string `json:"ends"`
}

// writeCertificate writes the certificate and its key to new files, and leaves no file behind if it
// fails. On success it prints next, a hint about the user's next step.
func writeCertificate(env *cmdutil.Env, c *cli.Context, name string, issued tlsutil.Issued, next string) error {
	certFile, keyFile := certificateFiles(name)
	dir := config.ExpandHome(c.String(cmdutil.FlagDir))
	certFile, keyFile = filepath.Join(dir, certFile), filepath.Join(dir, keyFile)
	if err := writeNew(keyFile, issued.Key); err != nil {
		return fmt.Errorf("write the key: %w", err)
	}
	if err := writeNew(certFile, issued.Certificate); err != nil {
		return errors.Join(fmt.Errorf("write the certificate: %w", err), os.Remove(keyFile))
	}
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(newCertificateView{certFile, keyFile, cmdutil.FormatTimestamp(issued.Ends)})
	}
	cmdutil.Notef(env.Stdout, "wrote %s and %s, valid until %s\n%s\n", cmdutil.Escape(certFile), cmdutil.Escape(keyFile), issued.Ends.Format(time.DateOnly), cmdutil.Escape(next))
	return nil
}

// writeNew writes a certificate or a key to a new file.
func writeNew(path string, data []byte) error {
	return cmdutil.CreateFile(path, data, "use the existing file, move it, or choose another directory with --"+cmdutil.FlagDir)
}

// CertificateView is the JSON form of a certificate. Keys are stable: add, never rename.
type CertificateView struct {
	// Kind is authority, node or client.
	Kind string `json:"kind"`
	// Name is the identity of a client, or the name of a node or authority.
	Name   string   `json:"name"`
	Hosts  []string `json:"hosts"`
	Begins string   `json:"begins"`
	Ends   string   `json:"ends"`
	Issuer string   `json:"issuer"`
	SHA256 string   `json:"sha256"`
}

func certShowCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show the owner and expiry of each certificate in a file", ArgsUsage: "FILE",
		Description: `For a client certificate, shows the identity that nodes read from it.

Example:
   hawser cert show ci-runner.pem`,
		Action: func(c *cli.Context) error {
			certificates, err := tlsutil.Certificates(config.ExpandHome(c.Args().First()))
			if err != nil {
				return err
			}
			views := jsonview.All(certificates, viewCertificate)
			t := cmdutil.NewTable("KIND", "NAME", "ENDS", "HOSTS", "ISSUER")
			for _, v := range views {
				t.Add(v.Kind, v.Name, v.Ends, strings.Join(v.Hosts, ","), v.Issuer)
			}
			return env.ResultTable(c, views, t)
		},
	}
}

func viewCertificate(c *x509.Certificate) CertificateView {
	sum := sha256.Sum256(c.Raw)
	v := CertificateView{
		Kind: "client", Name: auth.CertificateName(c), Hosts: append([]string{}, c.DNSNames...),
		Begins: cmdutil.FormatTimestamp(c.NotBefore), Ends: cmdutil.FormatTimestamp(c.NotAfter), Issuer: c.Issuer.CommonName, SHA256: hex.EncodeToString(sum[:]),
	}
	switch {
	case c.IsCA:
		v.Kind, v.Name = "authority", c.Subject.CommonName
	case auth.IsNode(c):
		v.Kind, v.Name = "node", c.Subject.CommonName
	}
	for _, ip := range c.IPAddresses {
		v.Hosts = append(v.Hosts, ip.String())
	}
	return v
}
