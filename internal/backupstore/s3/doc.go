// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package s3 stores archives in a bucket of Amazon S3 or a compatible service.
//
// A [Bucket] is a backupstore.Place. It contacts only its configured endpoint, and never asks a
// cloud metadata service for credentials. Archives are uploaded in 32 MiB parts, one at a time, and
// read with limited read-ahead, so memory use is bounded.
//
// The package starts no goroutines.
package s3
