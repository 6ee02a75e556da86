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

// CertificateName returns the identity in a verified client certificate: its first URI, else its
// first DNS name, else its first email address. The URI hawser:client/NAME yields NAME. The result
// is empty for a node certificate, and if the name is missing or not a valid identity.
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

// IsNode reports whether c is a node certificate.
func IsNode(c *x509.Certificate) bool {
	for _, uri := range c.URIs {
		if strings.HasPrefix(uri.String(), nodeURI) {
			return true
		}
	}
	return false
}
