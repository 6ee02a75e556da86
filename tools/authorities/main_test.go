// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"testing"
)

// Claim: the file has the authorities behind Amazon S3, Google Cloud Storage, Azure and Let's Encrypt.
func TestWrite(t *testing.T) {
	var file bytes.Buffer
	if err := write(&file); err != nil {
		t.Fatal(err)
	}
	has := map[string]bool{}
	for block, rest := pem.Decode(file.Bytes()); block != nil; block, rest = pem.Decode(rest) {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		has[cert.Subject.CommonName] = true
	}
	for _, name := range []string{"Amazon Root CA 1", "GTS Root R1", "DigiCert Global Root G2", "ISRG Root X1"} {
		if !has[name] {
			t.Errorf("%s is not among the %d authorities", name, len(has))
		}
	}
}
