// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"bytes"
	"crypto/sha256"
	"hash"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// markInterval is the number of bytes between two intermediate checksums of a state.
const markInterval = 64 << 10

// marks holds the intermediate checksums of a state, one after every markInterval bytes. To hash
// another state that begins with the same bytes, digest resumes from a copy of one of these
// checksums. The checksums are immutable.
type marks []mark

type mark struct {
	sha hash.Cloner
	crc uint32
}

// digest returns the SHA-256, the CRC-32C and the intermediate checksums of a state, in one pass.
// It does not hash the beginning that the state shares with base, so appending to a long state is
// cheap. base may be nil.
func digest(state []byte, base *cachedState) (hawser.Hash, uint32, *marks) {
	if len(state) < markInterval {
		return sha256.Sum256(state), record.Checksum(state), nil
	}
	var found marks
	at := 0
	if base != nil && base.marks != nil {
		for _, mark := range *base.marks {
			end := at + markInterval
			if end > len(state) || !bytes.Equal(base.state[at:end], state[at:end]) {
				break
			}
			found, at = append(found, mark), end
		}
	}
	h, crc := sha256.New(), uint32(0)
	if n := len(found); n > 0 {
		h, crc = clone(found[n-1].sha), found[n-1].crc
	}
	for piece := range slices.Chunk(state[at:], markInterval) {
		h.Write(piece)
		if crc = record.UpdateChecksum(crc, piece); len(piece) == markInterval {
			found = append(found, mark{clone(h), crc})
		}
	}
	return hawser.Hash(h.Sum(nil)), crc, &found
}

// clone returns a copy of an unfinished SHA-256.
func clone(h hash.Hash) hash.Cloner {
	c, err := h.(hash.Cloner).Clone()
	if err != nil {
		panic("client: SHA-256 cannot be cloned: " + err.Error()) // the standard library's SHA-256 can always be cloned
	}
	return c
}
