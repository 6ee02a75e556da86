// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package tlsutil reads and creates TLS certificates and keys.
//
// It accepts files in the forms that users save: with a byte order mark, in UTF-16, on one line,
// surrounded by other text, in any order, with the key and certificate together, or as binary
// certificates. If a file contains something else, the error names it.
//
// An [Authority] is a minimal certificate authority for users who have none. It signs a certificate
// for each node and each client.
//
// All generated keys are ECDSA on P-256, which every client supports. A certificate's first URI
// gives its purpose: hawser:node/NAME or hawser:client/NAME. A node certificate works for both
// servers and clients, and a client certificate only for clients.
//
// The package writes no files and keeps no record of issued certificates.
package tlsutil
