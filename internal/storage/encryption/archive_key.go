// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"encoding/hex"
	"io"
	"slices"
)

// ArchiveKey returns the ID of the key that encrypts an archive, or "" if the archive is not encrypted.
func ArchiveKey(in io.ReaderAt) (string, error) {
	h, err := readHeader(in)
	if err != nil || !h.isEncrypted() {
		return "", err
	}
	return hex.EncodeToString(h.key()), nil
}

// WriteKey returns the ID of the key that encrypts, or "" if there are no keys.
func (s Secrets) WriteKey() string {
	if len(s) == 0 {
		return ""
	}
	return s[0].ID()
}

// Prefer returns the keys in an order in which the key with the given ID encrypts. It returns s
// unchanged if s lacks that key.
func (s Secrets) Prefer(id string) Secrets {
	i := slices.IndexFunc(s, func(secret Secret) bool { return secret.ID() == id })
	if i <= 0 {
		return s
	}
	return slices.Concat(s[i:i+1], s[:i], s[i+1:])
}
