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
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/hawserdb/hawser/internal/config"
)

// KeyPair loads a certificate and its key. The two files may be the same or swapped. The chain
// starts with the key's certificate, followed by its issuers. Errors name the file and the problem.
func KeyPair(certFile, keyFile string) (*tls.Certificate, error) {
	a, certErr := open(certFile)
	b, keyErr := open(keyFile)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	if len(a.certificates) == 0 && len(b.keys) == 0 { // the caller has swapped the certificate file and the key file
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
	return nil, fmt.Errorf("the key in %s matches no certificate in %s: %w", b.path, a.path, last)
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
		return nil, fmt.Errorf("%s: invalid certificate: %w", path, err)
	}
	return certificates, nil
}

// Trust returns a client TLS configuration that trusts the certificates in file, or the system
// roots if file is "system". It returns nil, meaning no TLS, if file is empty. The path is expanded
// by [config.ExpandHome].
func Trust(file string) (*tls.Config, error) {
	switch file {
	case "":
		return nil, nil //nolint:nilnil // nil means no TLS
	case "system":
		return &tls.Config{MinVersion: tls.VersionTLS12}, nil
	}
	pool, err := Pool(config.ExpandHome(file))
	if err != nil {
		return nil, err
	}
	return &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}, nil
}

// maxFile is the maximum file size, far above that of a system CA bundle.
const maxFile = 16 << 20

// file holds the PEM blocks of a file, grouped by kind.
type file struct {
	path         string
	certificates []*pem.Block
	keys         []*pem.Block
	// others holds the PEM types of the blocks that are neither certificates nor keys.
	others []string
}

func open(path string) (*file, error) {
	if err := config.CheckPath(path); err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err == nil && len(text) > maxFile {
		err = fmt.Errorf("%s is larger than %d bytes, which is too large for a certificate file", path, maxFile)
	}
	if err != nil {
		return nil, err
	}
	return parse(path, text), nil
}

func parse(path string, text []byte) *file {
	f := &file{path: path}
	if binary, err := x509.ParseCertificates(text); err == nil { // accept DER certificates, which Windows exports
		for _, c := range binary {
			f.certificates = append(f.certificates, &pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})
		}
		return f
	}
	if plain, err := config.Decode(text); err == nil { // other binary files are reported as files without PEM blocks
		text = plain
	}
	for rest := normalizePEM(text); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return f
		}
		switch {
		case block.Type == "CERTIFICATE", block.Type == "X509 CERTIFICATE":
			f.certificates = append(f.certificates, &pem.Block{Type: "CERTIFICATE", Bytes: block.Bytes})
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			f.keys = append(f.keys, block)
		default:
			f.others = append(f.others, block.Type)
		}
	}
}

// boundary matches the BEGIN or END line of a PEM block, with the white space around it.
var boundary = regexp.MustCompile(`\s*(-----(?:BEGIN|END) [A-Z0-9 ]+-----)\s*`)

// normalizePEM puts each PEM boundary on its own line. Files passed through environment variables
// or JSON often have a literal \n or a space in place of each line break.
func normalizePEM(text []byte) []byte {
	for _, end := range []string{`\r`, `\n`} {
		text = bytes.ReplaceAll(text, []byte(end), []byte("\n"))
	}
	return boundary.ReplaceAll(text, []byte("\n$1\n"))
}

// checkCertificates returns an error that describes f's contents if f has no certificate.
func (f *file) checkCertificates() error {
	switch {
	case len(f.certificates) > 0:
		return nil
	case len(f.keys) > 0:
		return fmt.Errorf("%s contains a private key but no certificate", f.path)
	case len(f.others) > 0 && strings.HasSuffix(f.others[0], "CERTIFICATE REQUEST"):
		return fmt.Errorf("%s contains a certificate signing request; use the certificate that the CA issued for it", f.path)
	}
	return f.unknown("certificate", "openssl pkcs12 -nodes -in FILE")
}

// checkKeys returns an error that describes f's contents if f has no usable key.
func (f *file) checkKeys() error {
	for _, key := range f.keys {
		if key.Type == "ENCRYPTED PRIVATE KEY" || key.Headers["DEK-Info"] != "" {
			return fmt.Errorf("the key in %s is encrypted with a passphrase, which is not supported; remove the passphrase with: openssl pkey -in FILE", f.path)
		}
	}
	switch {
	case len(f.keys) > 0:
		return nil
	case len(f.certificates) > 0:
		return fmt.Errorf("%s contains a certificate but no private key", f.path)
	}
	return f.unknown("private key", "openssl pkey -inform der -in FILE")
}

func (f *file) unknown(what, convert string) error {
	if len(f.others) > 0 {
		return fmt.Errorf("%s contains no %s, only %s", f.path, what, strings.Join(f.others, ", "))
	}
	return errors.New(f.path + " contains no " + what + " in PEM format (-----BEGIN ...); to convert from another format, run: " + convert)
}
