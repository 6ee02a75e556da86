// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package tlsutil

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
)

// KeyPair loads a certificate and its key. The two files may be the same or swapped. The chain
// starts with the key's certificate, followed by its issuers. Errors name the file and the problem.
func KeyPair(certFile, keyFile string) (*tls.Certificate, error) {
	a, certErr := open(certFile)
	b, keyErr := open(keyFile)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	if len(a.certificates) == 0 && len(b.keys) == 0 { // the files are swapped
		a, b = b, a
	}
	if err := errors.Join(a.checkCertificates(), b.checkKeys()); err != nil {
		return nil, err
	}
	var last error
	for _, key := range b.keys {
		for _, certificate := range a.certificates {
			pair, err := tls.X509KeyPair(pem.EncodeToMemory(certificate), pem.EncodeToMemory(key))
			if err == nil {
				pair.Certificate = chain(pair.Leaf, a.certificates)
				return &pair, nil
			}
			last = err
		}
	}
	return nil, fmt.Errorf("the key in %s belongs to no certificate in %s: %w", b.path, a.path, last)
}

// chain returns leaf, then its issuers in order, then the remaining certificates.
func chain(leaf *x509.Certificate, blocks []*pem.Block) [][]byte {
	ordered := [][]byte{leaf.Raw}
	var others []*x509.Certificate
	for _, block := range blocks {
		c, err := x509.ParseCertificate(block.Bytes)
		if err == nil && !bytes.Equal(c.Raw, leaf.Raw) {
			others = append(others, c)
		}
	}
	for last := leaf; ; {
		signer := slices.IndexFunc(others, func(c *x509.Certificate) bool { return last.CheckSignatureFrom(c) == nil })
		if signer < 0 {
			break
		}
		last = others[signer]
		ordered, others = append(ordered, last.Raw), slices.Delete(others, signer, signer+1)
	}
	for _, c := range others {
		ordered = append(ordered, c.Raw)
	}
	return ordered
}

// Pool returns the certificates in a file as a pool. It skips unparsable certificates if at least
// one is valid.
func Pool(path string) (*x509.CertPool, error) {
	certificates, err := Certificates(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, c := range certificates {
		pool.AddCert(c)
	}
	return pool, nil
}

// Certificates is like [Pool] but returns a non-empty slice in file order.
func Certificates(path string) ([]*x509.Certificate, error) {
	f, err := open(path)
	if err != nil {
		return nil, err
	}
	if err := f.checkCertificates(); err != nil {
		return nil, err
	}
	var certificates []*x509.Certificate
	for _, block := range f.certificates {
		c, parseErr := x509.ParseCertificate(block.Bytes)
		if parseErr != nil {
			err = parseErr
			continue
		}
		certificates = append(certificates, c)
	}
	if len(certificates) == 0 {
		return nil, fmt.Errorf("%s: the certificate is damaged: %w", path, err)
	}
	return certificates, nil
}
