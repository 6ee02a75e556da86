// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/config/tlsutil"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

// certificateView is the JSON form of a certificate. Keys are stable: add, never rename.
type certificateView struct {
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

func (p *program) certShow() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show the owner and expiry of each certificate in a file", ArgsUsage: "FILE",
		Description: `For a client's certificate it shows the identity that a node takes from it.

Example:
   hawser cert show ci-runner.pem`,
		Action: func(c *cli.Context) error {
			certificates, err := tlsutil.Certificates(config.InHome(c.Args().First()))
			if err != nil {
				return err
			}
			views := jsonview.All(certificates, viewCertificate)
			t := newTable("KIND", "NAME", "ENDS", "HOSTS", "ISSUER")
			for _, v := range views {
				t.add(v.Kind, v.Name, v.Ends, strings.Join(v.Hosts, ","), v.Issuer)
			}
			return p.resultTable(c, views, t)
		},
	}
}

func viewCertificate(c *x509.Certificate) certificateView {
	sum := sha256.Sum256(c.Raw)
	v := certificateView{
		Kind: "client", Name: auth.CertificateName(c), Hosts: append([]string{}, c.DNSNames...),
		Begins: timestamp(c.NotBefore), Ends: timestamp(c.NotAfter), Issuer: c.Issuer.CommonName, SHA256: hex.EncodeToString(sum[:]),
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
