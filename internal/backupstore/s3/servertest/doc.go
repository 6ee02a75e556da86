// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package servertest tests package s3 against a server of the protocol, gofakes3, which the tests
// start on loopback, also behind a layer that enforces the rules of vendors. With -minio PROGRAM
// they test against MinIO too. It is a module of its own, so that no user gets the server's
// dependencies.
package servertest
