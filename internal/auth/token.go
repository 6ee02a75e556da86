// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"strings"
)

// TokenPrefix starts every token, so that secret scanners can detect leaks.
const TokenPrefix = "hwt_"

// secretBytes makes a token too long to guess, so that a plain hash protects it at rest.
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
