// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/hawserdb/hawser/internal/storage/iofault"
)

// download fills data with the bytes of the file at offset off. After a failed request it resumes
// at the offset that it has reached. It gives up after maxAttempts consecutive requests without
// progress, or maxStalls of them that stall.
func (c *content) download(data []byte, off int64) error {
	state := &call{}
	ctx, cancel := beginCall(c.ctx, state, transferTimeout)
	defer cancel()
	retryer := newRetryer()
	for attempts := 1; ; attempts++ {
		n, err := c.request(ctx, data, off, state)
		if data, off = data[n:], off+int64(n); len(data) == 0 {
			return nil
		}
		if n > 0 {
			attempts = 1
		}
		if ctx.Err() != nil {
			return fmt.Errorf("the download stopped at offset %d: %w", off, ctx.Err())
		}
		if attempts == maxAttempts || !retryer.IsErrorRetryable(err) {
			return fmt.Errorf("the download failed at offset %d, in attempt %d: %w", off, attempts, err)
		}
		delay, err := retryer.RetryDelay(attempts, err)
		if err != nil {
			return err
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		}
	}
}

// request sends one range request for data, and returns the number of bytes that it has received. It
// returns an error unless it fills data.
func (c *content) request(ctx context.Context, data []byte, off int64, state *call) (n int, err error) {
	got, err := c.bucket.client.GetObject(ctx, &s3.GetObjectInput{
		Bucket: &c.bucket.bucket, Key: c.bucket.key(c.name), IfMatch: c.ifMatch(), Range: aws.String(fmt.Sprintf("bytes=%d-%d", off, off+int64(len(data))-1)),
	}, func(o *s3.Options) { o.Retryer = aws.NopRetryer{} }) // download retries
	if codeOf(err) == "PreconditionFailed" {
		return 0, errReplaced
	}
	if err != nil {
		return 0, err
	}
	defer func() { _ = got.Body.Close() }() // the bytes that were read decide
	if err := c.checkResponse(got, off); err != nil {
		return 0, &connectionError{cause: err, isFinal: true}
	}
	for n < len(data) && err == nil {
		var k int
		if k, err = got.Body.Read(data[n:]); k > 0 {
			n += k
			state.stalls.Store(0)
		}
	}
	if iofault.IsEnd(err) {
		err = &connectionError{cause: io.ErrUnexpectedEOF}
	}
	return n, err
}

// ifMatch returns the value of the header If-Match, or nil if a proxy has marked the file's entity tag
// as weak. A weak tag never satisfies that header (RFC 9110, section 13.1.1), so only
// [content.checkResponse] then detects a replaced file.
func (c *content) ifMatch() *string {
	if strings.HasPrefix(aws.ToString(c.etag), weakPrefix) {
		return nil
	}
	return c.etag
}

// weakPrefix marks a weak entity tag.
const weakPrefix = "W/"

var errReplaced = errors.New("the file was replaced during the download; try again")

// checkResponse returns an error unless the response contains the opened file from offset off.
func (c *content) checkResponse(got *s3.GetObjectOutput, off int64) error {
	if was, is := plainETag(c.etag), plainETag(got.ETag); was != "" && is != "" && was != is {
		return errReplaced
	}
	if got.ContentRange == nil {
		if off == 0 && aws.ToInt64(got.ContentLength) == c.size {
			return nil // the response contains the whole file
		}
		return errors.New("the response has no Content-Range; the service and any proxy must support range requests")
	}
	var first, last, size int64
	_, err := fmt.Sscanf(*got.ContentRange, "bytes %d-%d/%d", &first, &last, &size)
	if err != nil || first != off || size != c.size || got.ContentLength != nil && *got.ContentLength != last-first+1 {
		return fmt.Errorf("the response has the range %q and %d bytes, which does not match offset %d in a file of %d bytes",
			*got.ContentRange, aws.ToInt64(got.ContentLength), off, c.size)
	}
	return nil
}

// plainETag returns an entity tag without the parts that proxies change.
func plainETag(etag *string) string {
	return strings.ToLower(strings.Trim(strings.TrimPrefix(aws.ToString(etag), weakPrefix), `"`))
}
