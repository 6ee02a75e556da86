// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"bytes"
	"context"
	"crypto/md5" //nolint:gosec // a checksum that the protocol asks for
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/hawserdb/hawser/internal/backupstore"
)

const (
	// partSize is the size of every part except the last. Some services require equal sizes.
	partSize = 32 << 20
	// maxParts is the protocol's limit, which gives 312 GiB in total.
	maxParts = 10_000
)

// upload sends an archive part by part.
type upload struct {
	ctx    context.Context //nolint:containedctx // Write takes no context
	bucket *Bucket
	name   string
	id     string
	// data buffers the next part. parts lists the uploaded parts.
	data  []byte
	parts []types.CompletedPart
}

// Create implements backupstore.Place.
func (b *Bucket) Create(ctx context.Context, name string) (backupstore.Upload, error) {
	if _, err := b.stat(ctx, name); !errors.Is(err, fs.ErrNotExist) {
		if err == nil {
			err = b.wrapError("write "+name, fs.ErrExist)
		}
		return nil, err
	}
	begun, err := withTimeout(ctx, callTimeout, func(ctx context.Context) (*s3.CreateMultipartUploadOutput, error) {
		return b.client.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: &b.bucket, Key: b.key(name)})
	})
	if err != nil {
		return nil, b.wrapError("write "+name, err)
	}
	return &upload{ctx: ctx, bucket: b, name: name, id: aws.ToString(begun.UploadId)}, nil
}

// Write implements io.Writer.
func (u *upload) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(len(rest), partSize-len(u.data))
		u.data, rest = append(u.data, rest[:n]...), rest[n:]
		if len(u.data) < partSize {
			continue
		}
		if err := u.send(); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (u *upload) send() error {
	if len(u.parts) == maxParts {
		return u.bucket.wrapError("write "+u.name, fmt.Errorf("it is longer than %d GiB, the most that a bucket takes; use a directory", int64(maxParts)*partSize>>30))
	}
	number := int32(len(u.parts) + 1) //nolint:gosec // at most maxParts
	// Object Lock requires a checksum, and MD5 is the only one that all services support.
	sum := md5.Sum(u.data) //nolint:gosec // see above
	sent, err := withTimeout(u.ctx, transferTimeout, func(ctx context.Context) (*s3.UploadPartOutput, error) {
		return u.bucket.client.UploadPart(ctx, &s3.UploadPartInput{
			Bucket: &u.bucket.bucket, Key: u.bucket.key(u.name), UploadId: &u.id, PartNumber: &number, Body: bytes.NewReader(u.data),
			ContentMD5: aws.String(base64.StdEncoding.EncodeToString(sum[:])),
		})
	})
	if err != nil {
		return u.bucket.wrapError("write "+u.name, err)
	}
	u.parts, u.data = append(u.parts, part(number, sent.ETag)), u.data[:0]
	return nil
}

// Commit implements backupstore.Upload.
func (u *upload) Commit() error {
	if len(u.data) > 0 || len(u.parts) == 0 {
		if err := u.send(); err != nil {
			return errors.Join(err, u.Discard())
		}
	}
	_, err := withTimeout(u.ctx, transferTimeout, func(ctx context.Context) (*s3.CompleteMultipartUploadOutput, error) {
		return u.bucket.client.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
			Bucket: &u.bucket.bucket, Key: u.bucket.key(u.name), UploadId: &u.id, MultipartUpload: &types.CompletedMultipartUpload{Parts: u.parts},
		})
	})
	if err != nil {
		return errors.Join(u.bucket.wrapError("write "+u.name, err), u.Discard())
	}
	return nil
}

// Discard implements backupstore.Upload.
func (u *upload) Discard() error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), callTimeout)
	defer cancel()
	return u.bucket.abort(ctx, u.name, u.id)
}
