// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"crypto/sha256"
	"encoding/binary"
)

// rendezvousWeight returns the weight of a node for a key, which is the same in every process.
//
// The registry ranks nodes by rendezvous hashing (Thaler and Ravishankar, "Using Name-Based
// Mappings to Increase Hit Rates", IEEE/ACM Transactions on Networking 6, 1998). Each key goes to
// the node with the highest weight, so only the keys of a departing node move.
func rendezvousWeight(key, node string) uint64 {
	sum := sha256.Sum256([]byte(node + "\x00" + key))
	return binary.LittleEndian.Uint64(sum[:])
}
