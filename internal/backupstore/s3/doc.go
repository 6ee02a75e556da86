// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package s3 stores archives in a bucket of Amazon S3 or a compatible service.
//
// A [Bucket] is a backupstore.Place. It contacts only its configured endpoint, unless its address
// has auth=aws: the AWS SDK may then ask STS or a cloud metadata service for credentials. Archives
// are uploaded in 32 MiB parts, one at a time, and read with limited read-ahead, so memory use is
// bounded.
//
// A request that transfers no byte for 20 s is abandoned and retried, and a download resumes at the
// offset that it has reached. A request that still fails returns an iofault.Error, which never
// matches io.EOF, fs.ErrNotExist or an error for damaged data.
//
// No goroutine of the package outlives a call, but the SDK finishes a request for credentials whose
// call was canceled.
package s3
