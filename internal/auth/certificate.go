// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"crypto/x509"
	"strings"
)

const (
	clientURI = "hawser:client/"
	nodeURI   = "hawser:node/"
)

// CertificateName returns the identity that a verified client certificate
// proves: its first URI, else its first DNS name, else its first e-mail address.
// The URI hawser:client/NAME stands for NAME. The name is empty for a
// certificate of a node, and for one with none of these or with a name that no
// identity has.
func CertificateName(c *x509.Certificate) string {
	var name string
	switch {
	case len(c.URIs) > 0:
		name = strings.TrimPrefix(c.URIs[0].String(), clientURI)
	case len(c.DNSNames) > 0:
		name = c.DNSNames[0]
	case len(c.EmailAddresses) > 0:
		name = c.EmailAddresses[0]
	}
	if IsNode(c) || CheckIdentity(name) != nil {
		return ""
	}
	return name
}

// IsNode reports whether a certificate was made for a node of a cluster.
func IsNode(c *x509.Certificate) bool {
	for _, uri := range c.URIs {
		if strings.HasPrefix(uri.String(), nodeURI) {
			return true
		}
	}
	return false
}
