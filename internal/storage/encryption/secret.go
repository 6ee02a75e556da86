// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"bytes"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/hawserdb/hawser/internal/config"
)

const (
	keySize = 32
	idSize  = 8
	// maxSecrets is the maximum number of keys in a key file, counting the current key and its
	// predecessors.
	maxSecrets = 8
	// secretPrefix is the prefix of keys printed by "hawser secret generate".
	secretPrefix = "hawser-secret-1:"
)

// Secret is a key supplied by the operator. Formatting a Secret prints only its ID.
type Secret struct{ key *[keySize]byte }

// ID identifies the key without revealing it.
func (s Secret) ID() string { return hex.EncodeToString(s.id()) }

func (s Secret) id() []byte { return derive(s.key[:], nil, "hawser key id 1", idSize) }

// String returns the key's ID, so that the key never reaches a log.
func (s Secret) String() string { return "key " + s.ID() }

// GoString returns the same text as String.
func (s Secret) GoString() string { return s.String() }

// Secrets are the operator's keys. The first one encrypts, and any of them can decrypt.
type Secrets []Secret

// IDs returns the ids, separated by commas.
func (s Secrets) IDs() string {
	ids := make([]string, len(s))
	for i := range s {
		ids[i] = s[i].ID()
	}
	return strings.Join(ids, ", ")
}

func (s Secrets) find(id []byte) (Secret, bool) {
	for _, secret := range s {
		if bytes.Equal(secret.id(), id) {
			return secret, true
		}
	}
	return Secret{}, false
}

// ParseSecrets parses one key per line: the output of "hawser secret generate", or 32 bytes in
// base64 or hex. It ignores comments and surrounding quotes and spaces. Errors never contain key
// material.
func ParseSecrets(text []byte) (Secrets, error) {
	var secrets Secrets
	for line := range strings.Lines(string(config.PlainText(text))) {
		line = strings.Trim(config.Clean(line), " \t\r\n\"'")
		if line == "" {
			continue
		}
		key, err := parseKey(line)
		if err != nil {
			return nil, fmt.Errorf("key %d %w", len(secrets)+1, err)
		}
		if secrets = append(secrets, Secret{key}); len(secrets) > maxSecrets {
			return nil, fmt.Errorf("there are more than %d keys: remove those that nothing is encrypted with any more", maxSecrets)
		}
	}
	if len(secrets) == 0 {
		return nil, errors.New("there is no key; make one with: hawser secret generate")
	}
	return secrets, nil
}

var errNoKey = errors.New("is not a key of 32 bytes: copy it whole, or make one with: hawser secret generate")

func parseKey(line string) (*[keySize]byte, error) {
	encoded, ours := strings.CutPrefix(line, secretPrefix)
	var key []byte
	var err error
	if len(encoded) == hex.EncodedLen(keySize) && !ours {
		key, err = hex.DecodeString(encoded)
	} else {
		encoded = strings.NewReplacer("+", "-", "/", "_").Replace(strings.TrimRight(encoded, "="))
		key, err = base64.RawURLEncoding.Strict().DecodeString(encoded)
	}
	if err != nil || len(key) != keySize {
		return nil, errNoKey
	}
	distinct := map[byte]struct{}{}
	for _, b := range key {
		distinct[b] = struct{}{}
	}
	if len(distinct) < keySize/4 {
		return nil, errors.New("repeats the same few bytes: make a random one with: hawser secret generate")
	}
	return (*[keySize]byte)(key), nil
}

// derive returns a key of size bytes that is unique to info, using HKDF-SHA-256.
func derive(secret, salt []byte, info string, size int) []byte {
	key, err := hkdf.Key(sha256.New, secret, salt, info, size)
	if err != nil {
		panic("hkdf refuses a short key of SHA-256: " + err.Error()) // not possible for these lengths
	}
	return key
}
