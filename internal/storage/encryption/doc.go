// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package encryption encrypts the files of a node and archives, so that someone with access to the disk
// cannot read them, or substitute one piece of data for another.
//
// # Keys
//
// The operator has a [Secret]. A node has data keys ([Keys]), which the secret seals in the file
// "keys" of the data directory. A new secret therefore takes effect at once; the node then takes a
// new data key and renews its files in the background ([Keys.Renew]). An archive is sealed by the
// secret itself.
//
// # Files
//
//	file   = header record...
//	header = "hwseal1" kind (1)  key (8)  salt (32)
//	record = length (4)  counter (8)  ciphertext  tag (16)
//
// Numbers are little-endian. A file has a key of its own: HKDF-SHA-256 of the data
// key and the random salt, bound to the header and the file's name. Records are
// sealed by AES-256-GCM; the nonce is the record's length and counter, and its place
// in the file is authenticated too.
//
//   - Tables (kind 't') and archives ('a') have records of 16 KiB, so that each
//     is found by its number. The last one is marked, so that a file cannot be cut.
//   - Streams (kind 's') have a record for each write, because a crash may leave half a write. They
//     end before the first record that does not verify.
//
// Invariant: no nonce is used twice. Only the [Writer] that created a file and its key ever writes
// to that file, and the Writer counts its records.
//
// # Limits
//
// Names, sizes and times of files are not hidden. A whole data directory can be
// replaced by an older copy of it: the other nodes notice that, not this package.
// Bytes of removed files stay on a device until it uses their place again.
//
// The package starts no goroutine.
package encryption
