// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package s3 keeps archives in a bucket of Amazon S3, or of a storage that speaks its protocol.
//
// A [Bucket] is a backupstore.Place. It calls the endpoint of its address and nobody else: it does
// not ask the metadata service of a cloud for credentials. An archive is sent in parts of
// 32 MiB, one at a time, and read with some read-ahead, so memory is bounded whatever the size.
//
// The package starts no goroutine of its own.
package s3
