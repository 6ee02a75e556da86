// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package servertest tests package s3 against gofakes3, an S3 server that the tests start on
// loopback. Some tests put a layer in front of the server that enforces the rules of particular
// vendors, or that breaks connections. With -minio PROGRAM, the tests also run against MinIO. The
// package is a separate module, so that users do not get the server's dependencies.
package servertest
