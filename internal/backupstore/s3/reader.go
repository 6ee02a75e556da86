// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"errors"
	"io"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/hawserdb/hawser/internal/backupstore"
)

const (
	// Each request reads between minReadAhead and maxReadAhead bytes. The size doubles while reads
	// are sequential.
	minReadAhead = 256 << 10
	maxReadAhead = 8 << 20
	// maxCachedRuns is the number of fetched ranges to cache. An archive is read at a few offsets
	// at a time.
	maxCachedRuns = 4
)

// content reads an archive from the bucket with range requests.
type content struct {
	ctx    context.Context //nolint:containedctx // ReadAt takes no context
	bucket *Bucket
	name   string
	size   int64
	etag   *string

	// busy is a lock for runs. It is a channel because its holder waits for the network.
	busy chan struct{}
	runs []run // most recently used last
	// failure is the error of the last download that failed.
	failure atomic.Pointer[error]
}

// run is a cached byte range.
type run struct {
	at   int64
	data []byte
}

func (r run) end() int64 { return r.at + int64(len(r.data)) }

func (b *Bucket) stat(ctx context.Context, name string) (*s3.HeadObjectOutput, error) {
	head, err := withTimeout(ctx, callTimeout, func(ctx context.Context) (*s3.HeadObjectOutput, error) {
		return b.client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.bucket, Key: b.key(name)})
	})
	if codeOf(err) == "NotFound" { // the response to HEAD has no body with a more exact code
		return nil, b.missing("open "+name, err)
	}
	if err == nil && head.ContentLength == nil {
		err = errors.New("the response has no Content-Length")
	}
	return head, b.wrapError("open "+name, err)
}

// Open implements backupstore.Place.
func (b *Bucket) Open(ctx context.Context, name string) (backupstore.Content, error) {
	head, err := b.stat(ctx, name)
	if err != nil {
		return nil, err
	}
	return &content{ctx: ctx, bucket: b, name: name, size: aws.ToInt64(head.ContentLength), etag: head.ETag, busy: make(chan struct{}, 1)}, nil
}

// Size implements backupstore.Content.
func (c *content) Size() int64 { return c.size }

// Close implements backupstore.Content.
func (c *content) Close() error { return nil }

// ReadAt implements io.ReaderAt.
func (c *content) ReadAt(p []byte, off int64) (n int, err error) {
	if off < 0 {
		return 0, errors.New("offset is negative")
	}
	earlier := c.failure.Load()
	c.busy <- struct{}{}
	defer func() { <-c.busy }()
	if failure := c.failure.Load(); failure != earlier {
		return 0, *failure // concurrent reads fail together, instead of each waiting for its own retries
	}
	for n < len(p) && off < c.size {
		r, err := c.findLocked(off)
		if err != nil {
			c.failure.Store(new(err))
			return n, err
		}
		k := copy(p[n:], r.data[off-r.at:])
		n, off = n+k, off+int64(k)
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// findLocked returns a run that contains offset off, fetching it if necessary.
func (c *content) findLocked(off int64) (run, error) {
	ahead := int64(minReadAhead)
	for i, r := range c.runs {
		if off >= r.at && off < r.end() {
			c.runs = append(append(c.runs[:i:i], c.runs[i+1:]...), r)
			return r, nil
		}
		if off == r.end() {
			ahead = min(2*int64(len(r.data)), maxReadAhead)
		}
	}
	r := run{off, make([]byte, min(ahead, c.size-off))}
	if err := c.download(r.data, off); err != nil {
		return run{}, c.bucket.wrapError("read "+c.name, err)
	}
	if c.runs = append(c.runs, r); len(c.runs) > maxCachedRuns {
		c.runs = c.runs[1:]
	}
	return r, nil
}
