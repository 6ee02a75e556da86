// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"

	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/storage/iofault"
)

const (
	// callTimeout limits a small request with its retries, and transferTimeout the transfer of a part.
	// callTimeout outlasts the stalled attempts, so that the error names the stall.
	callTimeout     = maxStalls*stallTimeout + 5*time.Second
	transferTimeout = 10 * time.Minute
	// credentialsTTL is the time for which credentials are cached.
	credentialsTTL = time.Minute
)

// Bucket is a backupstore.Place. Make one with [New].
type Bucket struct {
	address
	client *s3.Client
	// expected is the size of the largest archive that was announced or listed, in bytes.
	expected atomic.Int64
}

var _ backupstore.Place = (*Bucket)(nil)

// New returns the bucket at an address of the form
// s3://BUCKET/PREFIX?endpoint=URL&region=REGION&credentials=FILE&path-style=BOOL. The query is
// optional. With auth=aws instead of credentials, the AWS SDK finds the credentials in the process's
// own environment. New makes no network calls.
func New(text string, getenv func(string) string) (*Bucket, error) {
	return NewWithTransport(text, getenv, defaultTransport())
}

// NewWithTransport is like [New], but sends all requests for the bucket through transport. The
// transport must end a request, and the reads of its response, when the request's context is done.
func NewWithTransport(text string, getenv func(string) string, transport http.RoundTripper) (*Bucket, error) {
	a, err := parseAddress(text, getenv)
	if err != nil {
		return nil, err
	}
	return a.open(transport), nil
}

func (a address) open(by http.RoundTripper) *Bucket {
	options := s3.Options{
		Region: a.region, HTTPClient: &http.Client{Transport: watchdog{by}}, UsePathStyle: a.pathStyle, Retryer: newRetryer(),
		HTTPSignerV4: signer{v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })},
		Credentials:  aws.NewCredentialsCache(a.provider()),
		// Not all services support the newer checksums, and archives have their own.
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenRequired,
		ResponseChecksumValidation: aws.ResponseChecksumValidationWhenRequired,
	}
	if a.endpoint != "" {
		options.BaseEndpoint = aws.String(a.endpoint)
	}
	return &Bucket{address: a, client: s3.New(options)}
}

// provider returns the source of the bucket's credentials.
func (a address) provider() aws.CredentialsProvider {
	if !a.usesChain {
		return aws.CredentialsProviderFunc(a.credentials)
	}
	return &roleProvider{retrieve: func(ctx context.Context) (aws.Credentials, error) { return chainCredentials(ctx, a.region) }}
}

// credentials returns the bucket's configured keys. They expire when they should be read again.
func (a address) credentials(context.Context) (aws.Credentials, error) {
	k, err := a.keys.read()
	return aws.Credentials{
		AccessKeyID: k.id, SecretAccessKey: k.secret, SessionToken: k.session, CanExpire: true, Expires: time.Now().Add(credentialsTTL),
	}, err
}

// signer adapts requests to services other than Amazon S3. It leaves Accept-Encoding out of the
// signature, because Google Cloud Storage and some proxies change that header. It removes the SDK's
// parameter x-id, which only repeats the operation's name, and which some services reject.
type signer struct{ *v4.Signer }

// SignHTTP implements s3.HTTPSignerV4.
func (s signer) SignHTTP(
	ctx context.Context, keys aws.Credentials, r *http.Request, payload, service, region string, at time.Time, options ...func(*v4.SignerOptions),
) error {
	query := r.URL.Query()
	query.Del("x-id")
	r.URL.RawQuery = query.Encode()
	const name = "Accept-Encoding"
	if values, ok := r.Header[name]; ok {
		delete(r.Header, name)
		defer func() { r.Header[name] = values }()
	}
	return s.Signer.SignHTTP(ctx, keys, r, payload, service, region, at, options...)
}

func defaultTransport() http.RoundTripper {
	t, ok := http.DefaultTransport.(*http.Transport)
	if !ok {
		return http.DefaultTransport
	}
	return t.Clone()
}

// key returns the object key for the file name.
func (b *Bucket) key(name string) *string { return aws.String(b.prefix + name) }

// wrapError describes the failure err of a request. The result matches fs.ErrNotExist only if the
// service reports that the file does not exist. Any other result is an [iofault.Error]. It hides the
// errors of local files and sockets, which callers would take for statements about the backup file.
func (b *Bucket) wrapError(what string, err error) error {
	if err == nil {
		return nil
	}
	switch codeOf(err) {
	case "NoSuchKey":
		return b.missing(what, err)
	case "SecondLevelDomainForbidden", "PathStyleDomainForbidden", "VirtualHostDomainRequired":
		err = fmt.Errorf("%w; add path-style=false to the address", err)
	}
	return fmt.Errorf("%s: %s: %w", b, what, iofault.Wrap(err, fs.ErrNotExist, fs.ErrExist, fs.ErrPermission))
}

// missing returns the error for a file that does not exist.
func (b *Bucket) missing(what string, err error) error {
	return fmt.Errorf("%s: %s: %w", b, what, errors.Join(fs.ErrNotExist, err))
}

// List implements backupstore.Place.
func (b *Bucket) List(ctx context.Context) ([]backupstore.File, error) { return b.ListSince(ctx, "") }

// ListSince implements backupstore.SinceLister.
func (b *Bucket) ListSince(ctx context.Context, since string) ([]backupstore.File, error) {
	var files []backupstore.File
	in := &s3.ListObjectsV2Input{Bucket: &b.bucket, Prefix: &b.prefix, Delimiter: aws.String("/")}
	if since != "" {
		in.StartAfter = b.key(since)
	}
	pages := s3.NewListObjectsV2Paginator(b.client, in)
	for pages.HasMorePages() {
		page, err := withTimeout(ctx, callTimeout, func(ctx context.Context) (*s3.ListObjectsV2Output, error) { return pages.NextPage(ctx) })
		if err == nil && aws.ToBool(page.IsTruncated) && !pages.HasMorePages() {
			err = errors.New("the service has truncated the listing without a continuation token")
		}
		if err != nil {
			return nil, b.wrapError("list archives", err)
		}
		for _, o := range page.Contents {
			if f, ok := backupstore.NewFile(strings.TrimPrefix(aws.ToString(o.Key), b.prefix), aws.ToInt64(o.Size)); ok {
				files = append(files, f)
				b.ExpectSize(f.Size) // expect an upload of this size, because a purge may write a copy of any listed archive
			}
		}
	}
	unfinished, err := b.unfinished(ctx)
	return append(files, unfinished...), err
}

// Remove implements backupstore.Place.
func (b *Bucket) Remove(ctx context.Context, f backupstore.File) error {
	ctx, cancel := beginCall(ctx, &call{}, callTimeout)
	defer cancel()
	if f.Unfinished != "" {
		return b.abort(ctx, f.Name, f.Unfinished)
	}
	_, err := b.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &b.bucket, Key: b.key(f.Name)})
	if isMissing(err) { // Amazon S3 reports success, but Google Cloud Storage does not
		return nil
	}
	return b.wrapError("remove "+f.Name, err)
}

func (b *Bucket) abort(ctx context.Context, name, upload string) error {
	_, err := b.client.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: &b.bucket, Key: b.key(name), UploadId: &upload})
	if isGone(err) || isMissing(err) {
		return nil
	}
	return b.wrapError("remove the incomplete upload "+name, err)
}

// codeOf returns the service's error code in err, or "" if there is none.
func codeOf(err error) string {
	if e, ok := errors.AsType[smithy.APIError](err); ok {
		return e.ErrorCode()
	}
	return ""
}

// isMissing reports whether the service has stated that the file does not exist. Status 404 alone does
// not prove that, because it may come from a proxy.
func isMissing(err error) bool { return codeOf(err) == "NoSuchKey" }

// isGone reports whether err means that the upload does not exist.
func isGone(err error) bool { return codeOf(err) == "NoSuchUpload" }

// withTimeout calls f with the context for one call, which expires after d.
func withTimeout[T any](ctx context.Context, d time.Duration, f func(context.Context) (T, error)) (T, error) {
	ctx, cancel := beginCall(ctx, &call{}, d)
	defer cancel()
	return f(ctx)
}

// part returns the descriptor of an uploaded part.
func part(number int32, etag *string) types.CompletedPart {
	return types.CompletedPart{PartNumber: &number, ETag: etag}
}
