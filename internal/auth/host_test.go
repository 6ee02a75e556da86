// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth_test

import (
	"crypto/x509"
	"testing"

	"github.com/hawserdb/hawser/internal/auth"
)

// Claim: the names in a certificate are accepted, and its wildcards only over TLS.
func TestCertifiedHost(t *testing.T) {
	certificate := &x509.Certificate{DNSNames: []string{"n1.example", "*.nodes.example"}}
	for host, want := range map[string]struct{ tls, plain bool }{
		"n1.example":         {true, true},
		"N1.Example.":        {true, true},
		"n2.nodes.example":   {true, false},
		"a.n2.nodes.example": {},
		"nodes.example":      {},
		"page.example":       {},
		"":                   {},
	} {
		if got := auth.CertifiedHost(host, certificate, true); got != want.tls {
			t.Errorf("%q over TLS: got %t, want %t", host, got, want.tls)
		}
		if got := auth.CertifiedHost(host, certificate, false); got != want.plain {
			t.Errorf("%q in plain text: got %t, want %t", host, got, want.plain)
		}
		if auth.CertifiedHost(host, nil, true) {
			t.Errorf("%q was accepted without a certificate", host)
		}
	}
}
