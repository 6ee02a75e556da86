// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"bytes"
	"context"
	"crypto/md5" //nolint:gosec // the S3 protocol requires MD5 checksums
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/hawserdb/hawser/internal/backupstore"
)

const (
	// tokenKey is the name of the metadata that holds an upload's token.
	tokenKey = "hawser-upload"
	// A service may be silent while it stores a part that a proxy has buffered, and while it joins
	// the parts. These are the lowest rates for that work that do not count as a stall.
	partBytesPerSecond, commitBytesPerSecond = 256 << 10, 8 << 20
)

// upload sends an archive part by part.
type upload struct {
	ctx    context.Context //nolint:containedctx // stored here, because the method Write takes no context
	bucket *Bucket
	name   string
	id     string
	// token is a random value in the file's metadata, by which the upload recognizes its own file.
	token string
	// size is the number of bytes in the uploaded parts.
	size int64
	// data buffers the next part. parts lists the uploaded parts.
	data  []byte
	parts []types.CompletedPart
	// firstSize is the size of each of the upload's initial parts; later parts may be larger. The
	// first write chooses it.
	firstSize int64
}

// Create implements backupstore.Place.
func (b *Bucket) Create(ctx context.Context, name string) (backupstore.Upload, error) {
	if _, err := b.stat(ctx, name); !errors.Is(err, fs.ErrNotExist) {
		if err == nil {
			err = b.exists(name)
		}
		return nil, err
	}
	token := rand.Text()
	begun, err := withTimeout(ctx, callTimeout, func(ctx context.Context) (*s3.CreateMultipartUploadOutput, error) {
		return b.client.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: &b.bucket, Key: b.key(name), Metadata: map[string]string{tokenKey: token}})
	})
	if err != nil {
		return nil, b.wrapError("write "+name, err)
	}
	return &upload{ctx: ctx, bucket: b, name: name, id: aws.ToString(begun.UploadId), token: token}, nil
}

// Write implements io.Writer.
func (u *upload) Write(p []byte) (int, error) {
	if u.firstSize == 0 {
		u.firstSize = firstPartSize(u.bucket.expected.Load())
	}
	for rest := p; len(rest) > 0; {
		size := partSize(u.firstSize, len(u.parts))
		n := min(int64(len(rest)), size-int64(len(u.data)))
		if len(u.data) >= minPartSize { // allocate a large part once, because append would copy it many times
			u.data = slices.Grow(u.data, int(size)-len(u.data))
		}
		u.data, rest = append(u.data, rest[:n]...), rest[n:]
		if int64(len(u.data)) < size {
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
		return u.bucket.wrapError("write "+u.name, fmt.Errorf("the archive exceeds the %d parts that a bucket allows; use a directory", maxParts))
	}
	number := int32(len(u.parts) + 1) //nolint:gosec // the part number is at most maxParts, so it fits in an int32
	// Object Lock requires a checksum, and MD5 is the only one that all services support.
	sum := md5.Sum(u.data)                                        //nolint:gosec // MD5 is only a transfer checksum here
	timeout := transferTimeout * time.Duration(1+len(u.data)>>28) // a larger part gets one more timeout for every 256 MiB
	ctx, cancel := beginCall(u.ctx, &call{processing: time.Duration(len(u.data)/partBytesPerSecond) * time.Second}, timeout)
	defer cancel()
	sent, err := u.bucket.client.UploadPart(ctx, &s3.UploadPartInput{
		Bucket: &u.bucket.bucket, Key: u.bucket.key(u.name), UploadId: &u.id, PartNumber: &number, Body: bytes.NewReader(u.data),
		ContentMD5: aws.String(base64.StdEncoding.EncodeToString(sum[:])),
	})
	if err != nil {
		return u.bucket.wrapError("write "+u.name, err)
	}
	u.size += int64(len(u.data))
	u.parts, u.data = append(u.parts, part(number, sent.ETag)), u.data[:0]
	return nil
}

// Commit implements backupstore.Upload. It fails with fs.ErrExist if another writer has created the file
// since Create, provided that the service supports conditional writes.
func (u *upload) Commit() error {
	if len(u.data) > 0 || len(u.parts) == 0 {
		if err := u.send(); err != nil {
			return errors.Join(err, u.Discard())
		}
	}
	mayRetry, err := u.complete(aws.String("*"))
	if mayRetry { // services without conditional writes reject the header with various codes
		_, err = u.complete(nil)
	}
	if err != nil {
		return errors.Join(err, u.Discard())
	}
	return nil
}

// complete joins the parts, with the given value of the header If-None-Match. mayRetry is true if the
// service has rejected the request although the file does not exist.
func (u *upload) complete(ifNoneMatch *string) (mayRetry bool, _ error) {
	ctx, cancel := beginCall(u.ctx, &call{processing: time.Duration(u.size/commitBytesPerSecond) * time.Second}, transferTimeout)
	defer cancel()
	_, err := u.bucket.client.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
		Bucket: &u.bucket.bucket, Key: u.bucket.key(u.name), UploadId: &u.id, MultipartUpload: &types.CompletedMultipartUpload{Parts: u.parts},
		IfNoneMatch: ifNoneMatch,
	})
	if err == nil {
		return false, nil
	}
	statCtx, cancelStat := context.WithTimeout(u.ctx, stallTimeout)
	defer cancelStat()
	head, statErr := u.bucket.stat(statCtx, u.name)
	switch {
	case statErr == nil && u.isOwn(head): // only the response was lost
		return false, nil
	case statErr == nil && isRejection(err):
		return false, u.bucket.exists(u.name)
	}
	return isRejection(err) && errors.Is(statErr, fs.ErrNotExist), u.bucket.wrapError("write "+u.name, err)
}

// isOwn reports whether head describes the file of this upload.
func (u *upload) isOwn(head *s3.HeadObjectOutput) bool {
	return head.Metadata[tokenKey] == u.token && aws.ToInt64(head.ContentLength) == u.size
}

// isRejection reports whether err is a response of the service that repeating the same request would
// not change. It excludes a conflict with a concurrent write.
func isRejection(err error) bool {
	response, ok := errors.AsType[*smithyhttp.ResponseError](err)
	if !ok || response.Response == nil || response.Response.Response == nil {
		return false
	}
	switch response.HTTPStatusCode() {
	case http.StatusBadRequest, http.StatusForbidden, http.StatusMethodNotAllowed, http.StatusPreconditionFailed, http.StatusNotImplemented:
		return true
	}
	return false
}

// exists returns the error for a write to a name that is taken.
func (b *Bucket) exists(name string) error {
	return fmt.Errorf("%s: write %s: %w", b, name, fs.ErrExist)
}

// Discard implements backupstore.Upload.
func (u *upload) Discard() error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), stallTimeout)
	defer cancel()
	return u.bucket.abort(ctx, u.name, u.id)
}

// maxUploadPages limits a listing of uploads, which may include those of every user of the bucket.
// A page has 1,000 entries.
const maxUploadPages = 10

// unfinished returns the archives whose upload is in progress or was abandoned.
func (b *Bucket) unfinished(ctx context.Context) ([]backupstore.File, error) {
	files, err := b.uploads(ctx, b.prefix)
	if err == nil && len(files) == 0 && b.prefix != "" && b.endpoint != "" {
		files, err = b.uploads(ctx, "") // list again without a prefix, because MinIO treats the prefix as a whole key
	}
	if err != nil {
		return nil, b.wrapError("list incomplete uploads", err)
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
			return b.wrapError("list parts of "+f.Name+", which requires the permission s3:ListMultipartUploadParts", err)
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
