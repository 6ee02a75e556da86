// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/hawserdb/hawser/internal/backupstore"
)

// maxUploadPages limits a listing of uploads, which may include those of every user of the bucket.
// A page has 1,000 entries.
const maxUploadPages = 10

// unfinished returns the archives whose upload is in progress or was abandoned.
func (b *Bucket) unfinished(ctx context.Context) ([]backupstore.File, error) {
	files, err := b.uploads(ctx, b.prefix)
	if err == nil && len(files) == 0 && b.prefix != "" && b.endpoint != "" {
		files, err = b.uploads(ctx, "") // MinIO treats the prefix as a whole key and finds nothing
	}
	if err != nil {
		return nil, b.wrapError("list unfinished archives", err)
	}
	var open []backupstore.File
	for _, f := range files {
		// An error for one upload must not fail the listing, or a leftover upload would block all
		// backups.
		if err := b.measure(ctx, &f); !isGone(err) {
			f.Unmeasured = err
			open = append(open, f)
		}
	}
	return open, ctx.Err()
}

// uploads lists the archive uploads under prefix. It returns none if the service does not allow
// listing them, because backups work without that.
func (b *Bucket) uploads(ctx context.Context, prefix string) (files []backupstore.File, err error) {
	in := &s3.ListMultipartUploadsInput{Bucket: &b.bucket}
	if prefix != "" {
		in.Prefix = &prefix
	}
	for range maxUploadPages {
		page, err := withTimeout(ctx, callTimeout, func(ctx context.Context) (*s3.ListMultipartUploadsOutput, error) {
			return b.client.ListMultipartUploads(ctx, in)
		})
		// Some servers return NoSuchUpload for a bucket without uploads.
		if code := codeOf(err); isGone(err) || code == "AccessDenied" || code == "NotImplemented" {
			break
		}
		if err != nil {
			return nil, err
		}
		for _, u := range page.Uploads {
			name, isOurs := strings.CutPrefix(aws.ToString(u.Key), b.prefix)
			if f, ok := backupstore.NewFile(name, 0); ok && isOurs {
				f.Unfinished, f.Changed = aws.ToString(u.UploadId), aws.ToTime(u.Initiated)
				files = append(files, f)
			}
		}
		if !aws.ToBool(page.IsTruncated) {
			break
		}
		in.KeyMarker, in.UploadIdMarker = page.NextKeyMarker, page.NextUploadIdMarker
	}
	return files, nil
}

// measure sets the size of the unfinished archive f and the time when it last grew.
func (b *Bucket) measure(ctx context.Context, f *backupstore.File) error {
	parts := s3.NewListPartsPaginator(b.client, &s3.ListPartsInput{Bucket: &b.bucket, Key: b.key(f.Name), UploadId: &f.Unfinished})
	for parts.HasMorePages() {
		page, err := withTimeout(ctx, callTimeout, func(ctx context.Context) (*s3.ListPartsOutput, error) { return parts.NextPage(ctx) })
		if err != nil {
			return b.wrapError("list parts of "+f.Name+", which needs the right s3:ListMultipartUploadParts", err)
		}
		for _, part := range page.Parts {
			f.Size += aws.ToInt64(part.Size)
			if at := aws.ToTime(part.LastModified); at.After(f.Changed) {
				f.Changed = at
			}
		}
	}
	return nil
}
