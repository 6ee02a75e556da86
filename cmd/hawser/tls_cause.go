// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"
)

type tlsCause struct{ text, cause, advice string }

const certificateExpired = "certificate has expired or is not yet valid"

// tlsCauses lists the known errors of gRPC, TLS and X.509. They are matched by text, because gRPC
// does not preserve their types.
var tlsCauses = []tlsCause{
	{
		"remote error: tls: expired certificate",
		"the node refuses the certificate of this client, which has expired or is not valid yet",
		"renew the files of --" + flagCert + " and --" + flagKey + ", or set the clock of the node's machine",
	},
	{
		"error reading server preface",
		"the node has closed a connection without TLS, so it probably requires TLS or has too many clients",
		"give --tls-ca (HAWSER_TLS_CA) the file of the authority that has signed the node's --tls-cert, or \"system\"",
	},
	{
		"first record does not look like a TLS handshake",
		"the node does not use TLS, but --tls-ca (HAWSER_TLS_CA) requires it",
		"leave it out, or start the nodes with --tls-cert and --tls-key",
	},
	{
		certificateExpired,
		"the certificate of the node has expired or is not valid yet",
		"renew the files of its --tls-cert and --tls-key, or set the clock of this machine",
	},
	{
		"certificate signed by unknown authority",
		"the certificate of the node is not signed by an authority in --tls-ca (HAWSER_TLS_CA)",
		"give the file of the authority that has signed it",
	},
	{
		"x509: ", // the host name is the only remaining X.509 check
		"the certificate of the node is not valid for its address in --endpoints",
		"use a name or address that the certificate has, or issue a certificate for this address",
	},
}

// tlsCauseOf returns the TLS problem that caused err, or nil if err has another cause.
func tlsCauseOf(err error) *tlsCause {
	_, text, isConnection := strings.Cut(err.Error(), `connection error: desc = "`)
	if !isConnection {
		return nil
	}
	for i, c := range tlsCauses {
		if strings.Contains(text, c.text) {
			return &tlsCauses[i]
		}
	}
	return nil
}

// withTLSCause prefixes err with its TLS cause, if it has one.
func withTLSCause(err error) error {
	if c := tlsCauseOf(err); c != nil {
		return hint(fmt.Errorf("%s: %w", c.cause, err), "%s", c.advice)
	}
	return err
}
