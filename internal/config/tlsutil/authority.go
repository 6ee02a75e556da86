// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package tlsutil

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"time"

	"github.com/hawserdb/hawser/internal/auth"
)

// backdate is subtracted from a certificate's start time, to tolerate slow clocks.
const backdate = time.Hour

// Issued is a generated certificate and its key, both in PEM form.
type Issued struct {
	Certificate, Key []byte
	Ends             time.Time
}

// Authority signs certificates. It may be used concurrently.
type Authority struct {
	certificate *x509.Certificate
	key         crypto.Signer
}

// NewAuthority creates a self-signed CA certificate with the given name and lifetime.
func NewAuthority(name string, valid time.Duration) (Issued, error) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	return sign(template, valid, nil)
}

// OpenAuthority loads a CA from its certificate and key files.
func OpenAuthority(certFile, keyFile string) (*Authority, error) {
	pair, err := KeyPair(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	key, isSigner := pair.PrivateKey.(crypto.Signer)
	if !pair.Leaf.IsCA || !isSigner {
		return nil, fmt.Errorf("the certificate in %s is not a CA certificate and cannot sign other certificates", certFile)
	}
	return &Authority{pair.Leaf, key}, nil
}

// Node issues a certificate for the named node that is valid for the given host names and IP
// addresses. It always includes localhost and the loopback addresses.
func (a *Authority) Node(name string, hosts []string, valid time.Duration) (Issued, error) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, URIs: []*url.URL{{Scheme: "hawser", Opaque: "node/" + name}},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return sign(template, valid, a)
}

// Client issues a client certificate for the identity name.
func (a *Authority) Client(name string, valid time.Duration) (Issued, error) {
	if err := auth.CheckIdentity(name); err != nil {
		return Issued{}, err
	}
	made, err := sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: name}, URIs: []*url.URL{{Scheme: "hawser", Opaque: "client/" + name}},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, valid, a)
	if err != nil {
		return Issued{}, err
	}
	block, _ := pem.Decode(made.Certificate)
	if c, err := x509.ParseCertificate(block.Bytes); err != nil || auth.CertificateName(c) != name {
		return Issued{}, fmt.Errorf("%q is not a valid name for a certificate; use only letters, digits and . _ - @ /", name)
	}
	return made, nil
}

// sign generates a key and a certificate from template, signed by the authority by, or self-signed
// if by is nil.
func sign(template *x509.Certificate, valid time.Duration, by *Authority) (Issued, error) {
	now := time.Now()
	template.NotBefore, template.NotAfter = now.Add(-backdate), now.Add(valid)
	if by != nil && template.NotAfter.After(by.certificate.NotAfter) {
		template.NotAfter = by.certificate.NotAfter
	}
	if !template.NotAfter.After(now) {
		return Issued{}, errors.New("the certificate would already be expired; create a new CA first")
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return Issued{}, fmt.Errorf("generate key: %w", err)
	}
	if by == nil {
		by = &Authority{template, key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, by.certificate, key.Public(), by.key)
	if err != nil {
		return Issued{}, fmt.Errorf("create certificate: %w", err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return Issued{}, fmt.Errorf("generate key: %w", err)
	}
	return Issued{
		Certificate: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		Key:         pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}),
		Ends:        template.NotAfter,
	}, nil
}
