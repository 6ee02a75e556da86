// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package tlsutil

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
)

// issued is a certificate with its key.
type issued struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// issue returns a certificate signed by signer, or a self-signed certificate if signer is nil.
func issue(t *testing.T, name string, signer *issued) *issued {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		BasicConstraintsValid: true, IsCA: name != "leaf", DNSNames: []string{name}, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	if signer == nil {
		signer = &issued{template, key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, signer.certificate, key.Public(), signer.key)
	if err != nil {
		t.Fatal(err)
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &issued{c, key}
}

func (i *issued) certificatePEM() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: i.certificate.Raw}))
}

func (i *issued) keyPEM(t *testing.T) string {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(i.key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

func save(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// saved lists the formats in which users and their tools save a text file.
var saved = map[string]func(string) string{
	"as it is":              func(s string) string { return s },
	"byte order mark":       func(s string) string { return "\ufeff" + s },
	"CRLF":                  func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
	"no end of line":        strings.TrimSpace,
	"indented":              func(s string) string { return "  " + strings.ReplaceAll(s, "\n", "\n  ") },
	"one line, with spaces": func(s string) string { return strings.ReplaceAll(s, "\n", " ") },
	"one line, with \\n":    func(s string) string { return `"` + strings.ReplaceAll(s, "\n", `\n`) + `"` },
	"text before and after": func(s string) string { return "Bag Attributes\n    friendlyName: x\ncert: " + s + "the end" },
	"UTF-16": func(s string) string {
		text, err := binary.Append([]byte{0xff, 0xfe}, binary.LittleEndian, utf16.Encode([]rune(s)))
		if err != nil {
			panic(err)
		}
		return string(text)
	},
}

// Claim: for every file format, the key's certificate comes first and its issuers follow in order.
// The same file also loads as a CA pool.
func TestKeyPair_HoweverSaved(t *testing.T) {
	root := issue(t, "root", nil)
	middle := issue(t, "middle", root)
	leaf := issue(t, "leaf", middle)
	certificates := root.certificatePEM() + middle.certificatePEM() + leaf.certificatePEM()
	key := leaf.keyPEM(t)
	want := [][]byte{leaf.certificate.Raw, middle.certificate.Raw, root.certificate.Raw}
	check := func(name, certFile, keyFile string) {
		t.Helper()
		pair, err := KeyPair(certFile, keyFile)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if !bytes.Equal(bytes.Join(pair.Certificate, nil), bytes.Join(want, nil)) || !leaf.key.Equal(pair.PrivateKey) {
			t.Errorf("%s: other certificates, or in another order", name)
		}
	}
	for name, how := range saved {
		check(name, save(t, how(certificates)), save(t, how(key)))
		pool, err := Pool(save(t, how(certificates)))
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if _, err := leaf.certificate.Verify(x509.VerifyOptions{Roots: pool, DNSName: "leaf"}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	both := save(t, key+certificates)
	check("one file", both, both)
	check("two keys", save(t, certificates), save(t, issue(t, "other", nil).keyPEM(t)+key))
	check("changed places", save(t, key), save(t, certificates))
	check("binary", save(t, string(bytes.Join(want, nil))), save(t, key))
}

// Claim: if a file has the wrong contents, the error names the file and describes what it contains.
func TestKeyPair_NamesTheCause(t *testing.T) {
	leaf := issue(t, "leaf", issue(t, "root", nil))
	certificate, key := leaf.certificatePEM(), leaf.keyPEM(t)
	typed := func(name string) string { return string(pem.EncodeToMemory(&pem.Block{Type: name, Bytes: []byte{1}})) }
	old := string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Headers: map[string]string{"Proc-Type": "4,ENCRYPTED", "DEK-Info": "AES-256-CBC,00"}, Bytes: []byte{1}}))
	for _, c := range []struct{ certificate, key, says string }{
		{certificate, typed("ENCRYPTED PRIVATE KEY"), "is encrypted"},
		{certificate, old, "is encrypted"},
		{certificate, certificate, "contains a certificate but no private key"},
		{key, key, "contains a private key but no certificate"},
		{typed("CERTIFICATE REQUEST"), key, "contains a certificate signing request"},
		{typed("PKCS7"), key, "contains no certificate, only PKCS7"},
		{"\x30\x82\x01\x02", key, "contains no certificate in PEM form"},
		{certificate, "", "contains no private key in PEM form"},
		{certificate, issue(t, "other", nil).keyPEM(t), "matches no certificate in"},
		{typed("CERTIFICATE"), key, "matches no certificate in"},
	} {
		certFile, keyFile := save(t, c.certificate), save(t, c.key)
		_, err := KeyPair(certFile, keyFile)
		if err == nil || !strings.Contains(err.Error(), c.says) || !strings.Contains(err.Error(), certFile) && !strings.Contains(err.Error(), keyFile) {
			t.Errorf("got %v, want %q", err, c.says)
		}
	}
	if _, err := Pool(save(t, typed("CERTIFICATE"))); err == nil || !strings.Contains(err.Error(), "invalid certificate") {
		t.Errorf("a damaged authority: %v", err)
	}
	if _, err := Pool(save(t, typed("CERTIFICATE")+certificate)); err != nil {
		t.Errorf("a damaged one beside another: %v", err)
	}
}
