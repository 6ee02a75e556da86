// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"encoding/binary"

	"github.com/hawserdb/hawser"
)

// maxNonces is the number of an agent's most recent requests whose fingerprints [Nonces] keeps.
const maxNonces = 64

// Nonces holds 16-bit fingerprints of the request nonces of an agent's newest versions. With them,
// the machine can tell that most requests are not retries, without searching the store.
type Nonces struct {
	// known is the number of most recent versions whose fingerprints are known.
	known        uint64
	fingerprints [maxNonces]uint16 // the fingerprint of number n is at n%maxNonces
}

// Add records the nonce of the request that created the agent's newest version number.
func (n *Nonces) Add(number uint64, nonce hawser.Nonce) {
	n.Found(number, nonce)
	n.Searched(n.known + 1)
}

// Found adds the nonce of a stored version to the cache. Call it while reading version records to
// find an earlier attempt of a request, and call Searched when that search ends.
func (n *Nonces) Found(number uint64, nonce hawser.Nonce) {
	n.fingerprints[number%maxNonces] = fingerprint(nonce)
}

// Searched records that the fingerprints of the agent's most recent versions are now known. The
// argument numbers is the count of those versions. The caller must have called Found for each of
// them that has a record.
func (n *Nonces) Searched(numbers uint64) { n.known = max(n.known, min(numbers, maxNonces)) }

// MayHave reports whether a request with the given nonce may have created any of the versions in
// (low, newest].
func (n *Nonces) MayHave(low, newest uint64, nonce hawser.Nonce) bool {
	if newest-low > n.known {
		return true
	}
	part := fingerprint(nonce)
	for number := newest; number > low; number-- {
		if n.fingerprints[number%maxNonces] == part {
			return true
		}
	}
	return false
}

// fields encodes or decodes the nonce fingerprints that n holds. newest is the agent's newest
// version number.
func (n *Nonces) fields(f *Fields, newest uint64) {
	known := byte(n.known)
	f.Byte(&known)
	f.Check(known <= maxNonces)
	n.known = uint64(known)
	for i := range n.known {
		part := &n.fingerprints[(newest-i)%maxNonces]
		var b [2]byte
		binary.BigEndian.PutUint16(b[:], *part)
		f.Raw(b[:])
		*part = binary.BigEndian.Uint16(b[:])
	}
}

// fingerprint returns a 16-bit fingerprint that depends on every byte of nonce.
func fingerprint(nonce hawser.Nonce) (part uint16) {
	for i := 0; i < len(nonce); i += 2 {
		part ^= binary.BigEndian.Uint16(nonce[i:])
	}
	return part
}
