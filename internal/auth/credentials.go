// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base32"
	"strings"
)

// TokenPrefix starts every token, so that secret scanners can detect leaks.
const TokenPrefix = "hwt_"

// secretBytes is the number of random bytes in a token. A token of this length cannot be guessed,
// so a plain hash is enough to protect it in storage.
const secretBytes = 32

var alphabet = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// Hash is the SHA-256 of a token. Only hashes are stored and replicated.
type Hash [sha256.Size]byte

// NewToken returns a random token.
func NewToken() string {
	var secret [secretBytes]byte
	_, _ = rand.Read(secret[:]) // never fails
	return TokenPrefix + alphabet.EncodeToString(secret[:])
}

// HashToken returns the hash of token, or false if token is malformed.
func HashToken(token string) (Hash, bool) {
	secret, ok := strings.CutPrefix(token, TokenPrefix)
	if !ok || len(secret) != alphabet.EncodedLen(secretBytes) {
		return Hash{}, false
	}
	return sha256.Sum256([]byte(token)), true
}

// Bearer returns the token of an "authorization" header, and false if it has
// another form.
func Bearer(header string) (token string, ok bool) {
	scheme, token, ok := strings.Cut(header, " ")
	return token, ok && strings.EqualFold(scheme, "bearer") && token != ""
}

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
