// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package tlsutil reads and creates TLS certificates and keys.
//
// It reads certificates and keys from files as people save them: with a byte
// order mark, in UTF-16, on one line, with other text around them, in any order, with the key
// beside the certificate, or in binary form. For a file that holds something else, errors say what that is.
//
// An [Authority] makes certificates for people who have no certificate authority. It creates an
// authority, which then signs a certificate for each node and each client.
//
// All keys are ECDSA on P-256, which every client takes. A certificate says in its first URI what
// it is for: hawser:node/NAME or hawser:client/NAME. A node's certificate works as a server and as
// a client certificate. A client's certificate works only as a client certificate.
//
// Nothing here writes a file or remembers what was made.
package tlsutil
