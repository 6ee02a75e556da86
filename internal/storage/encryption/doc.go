// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package encryption encrypts a node's files and archives, so that an attacker with access to the
// disk can neither read them nor substitute one piece of data for another.
//
// # Keys
//
// The operator supplies a [Secret]. A node has data keys ([Keys]), which are stored in the file
// "keys" in the data directory, encrypted with the secret. A new secret therefore takes effect
// immediately. The node then generates a new data key and re-encrypts its files in the background
// ([Keys.Renew]). Archives are encrypted with the secret directly.
//
// # Files
//
//	file   = header record...
//	header = "hwseal1" kind (1)  key (8)  salt (32)
//	record = length (4)  counter (8)  ciphertext  tag (16)
//
// Numbers are little-endian. Each file has its own key, derived with HKDF-SHA-256 from the data key
// and the random salt, and bound to the header and the file name. Records are encrypted with
// AES-256-GCM. The nonce is the record's length and counter, and the record's position in the file
// is authenticated too.
//
//   - Tables (kind 't') and archives ('a') use 16 KiB records, which allows random access. The last
//     record is marked, so that truncation is detected.
//   - Streams (kind 's') use one record per write, because a crash may leave a partial write. A
//     stream ends before the first record that fails authentication.
//
// Invariant: no nonce is used twice. Only the [Writer] that created a file and its key ever writes
// to that file, and the Writer counts its records.
//
// # Limits
//
// File names, sizes and times are not hidden. This package does not detect that a whole data
// directory was replaced by an older copy; the other nodes do. The bytes of removed files remain on
// the device until it reuses the space.
//
// The package starts no goroutines.
package encryption
