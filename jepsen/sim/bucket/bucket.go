// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package bucket is an in-memory S3 server behind an http.RoundTripper. It implements the requests of
// Hawser's S3 client, and can drop, cut, stall or throttle any of them. It can also fill up.
//
// All random choices come from one seed. The package starts no goroutines.
package bucket

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Address is the address of the bucket for Hawser's S3 client. No request leaves the process.
const Address = "s3://" + name + "?endpoint=http://bucket.invalid"

const name = "backups"

// Getenv returns the environment that the S3 client needs.
func Getenv(variable string) string {
	if variable == "AWS_ACCESS_KEY_ID" || variable == "AWS_SECRET_ACCESS_KEY" {
		return "simulated"
	}
	return ""
}

// Config configures a [Bucket].
type Config struct {
	Seed uint64
	// PageSize is the max number of objects in one page of a listing.
	PageSize int
	// Now is the server's clock.
	Now func() time.Time
	// OnChange, if set, is called after a client has stored or removed an object.
	OnChange func(Change)
}

// Change describes an object that a client has stored or removed.
type Change struct {
	// Client is the name of the client's [Link].
	Client, Name string
	// Data is the content of a stored object, or nil for a removed object.
	Data []byte
	// Existed is true if the change has removed or replaced an object.
	Existed bool
	// Names lists the objects after the change, sorted.
	Names []string
}

// Bucket is one bucket with its objects and unfinished uploads. It is safe for concurrent use.
type Bucket struct {
	cfg Config

	mu      sync.Mutex // guards all below
	rng     *rand.Rand
	objects map[string]object
	uploads map[string]*upload
	// serial numbers the uploads. An object's ETag is the number of its upload.
	serial int
	faults []*injected
	// stalls counts the requests that are stalled now.
	stalls int
}

type object struct {
	data []byte
	etag string
	// metadata holds the headers of the user's metadata.
	metadata http.Header
}

type upload struct {
	name     string
	changed  time.Time
	parts    map[int][]byte
	metadata http.Header
}

// New returns an empty bucket.
func New(cfg Config) *Bucket {
	return &Bucket{cfg: cfg, rng: rand.New(rand.NewPCG(cfg.Seed, 0)), objects: map[string]object{}, uploads: map[string]*upload{}}
}

// Clone returns an independent bucket with the same objects and uploads, and without faults.
func (b *Bucket) Clone() *Bucket {
	b.mu.Lock()
	defer b.mu.Unlock()
	c := &Bucket{cfg: b.cfg, rng: rand.New(rand.NewPCG(b.rng.Uint64(), 0)), objects: maps.Clone(b.objects), uploads: map[string]*upload{}, serial: b.serial}
	for id, u := range b.uploads {
		c.uploads[id] = &upload{u.name, u.changed, maps.Clone(u.parts), u.metadata}
	}
	return c
}

// Names returns the sorted names of the objects.
func (b *Bucket) Names() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Sorted(maps.Keys(b.objects))
}

// reply is a response without faults.
type reply struct {
	status int
	header http.Header
	body   []byte
}

func xmlReply(format string, args ...any) reply {
	return reply{status: http.StatusOK, body: fmt.Appendf(nil, format, args...)}
}

func errorReply(status int, code string) reply {
	return reply{status: status, body: fmt.Appendf(nil, "<Error><Code>%s</Code><Message>simulated</Message></Error>", code)}
}

// serve executes a request of the named client.
func (b *Bucket) serve(client string, r *http.Request, body []byte) reply {
	key := strings.TrimPrefix(strings.TrimPrefix(r.URL.Path, "/"+name), "/")
	b.mu.Lock()
	before := b.objects[key]
	answer := b.serveLocked(key, r, body)
	after := b.objects[key]
	b.mu.Unlock()
	if after.etag != before.etag && b.cfg.OnChange != nil {
		b.cfg.OnChange(Change{Client: client, Name: key, Data: after.data, Existed: before.etag != "", Names: b.Names()})
	}
	return answer
}

func (b *Bucket) serveLocked(key string, r *http.Request, body []byte) reply {
	switch query := r.URL.Query(); {
	case query.Has("list-type"):
		return b.listLocked(max(query.Get("start-after"), query.Get("continuation-token")))
	case query.Has("uploads") && r.Method == http.MethodGet:
		return b.listUploadsLocked()
	case query.Has("uploads"):
		b.serial++
		id := strconv.Itoa(b.serial)
		metadata := r.Header.Clone()
		maps.DeleteFunc(metadata, func(name string, _ []string) bool { return !strings.HasPrefix(strings.ToLower(name), "x-amz-meta-") })
		b.uploads[id] = &upload{name: key, changed: b.cfg.Now(), parts: map[int][]byte{}, metadata: metadata}
		return xmlReply("<InitiateMultipartUploadResult><UploadId>%s</UploadId></InitiateMultipartUploadResult>", id)
	case query.Has("uploadId"):
		part, _ := strconv.Atoi(query.Get("partNumber")) // only the upload of a part has a number
		return b.serveUploadLocked(r, query.Get("uploadId"), part, body)
	case r.Method == http.MethodDelete:
		delete(b.objects, key)
		return reply{status: http.StatusNoContent}
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		return b.readLocked(key, r.Header)
	}
	return errorReply(http.StatusNotImplemented, "NotImplemented")
}

// listLocked returns a page of the objects whose names sort after the given name.
func (b *Bucket) listLocked(after string) reply {
	objects := b.listedLocked()
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(objects)), func(name string) bool { return name <= after })
	var page strings.Builder
	if len(names) > b.cfg.PageSize {
		names = names[:b.cfg.PageSize]
		fmt.Fprintf(&page, "<IsTruncated>true</IsTruncated><NextContinuationToken>%s</NextContinuationToken>", names[len(names)-1])
	}
	for _, name := range names {
		fmt.Fprintf(&page, "<Contents><Key>%s</Key><Size>%d</Size></Contents>", name, len(objects[name].data))
	}
	return xmlReply("<ListBucketResult>%s</ListBucketResult>", &page)
}

func (b *Bucket) listUploadsLocked() reply {
	var page strings.Builder
	for _, id := range slices.Sorted(maps.Keys(b.uploads)) {
		u := b.uploads[id]
		fmt.Fprintf(&page, "<Upload><Key>%s</Key><UploadId>%s</UploadId><Initiated>%s</Initiated></Upload>", u.name, id, u.changed.UTC().Format(time.RFC3339))
	}
	return xmlReply("<ListMultipartUploadsResult>%s</ListMultipartUploadsResult>", &page)
}

// serveUploadLocked stores a part of an upload, lists its parts, completes it, or aborts it.
func (b *Bucket) serveUploadLocked(r *http.Request, id string, part int, body []byte) reply {
	u := b.uploads[id]
	if u == nil {
		return errorReply(http.StatusNotFound, "NoSuchUpload")
	}
	if (r.Method == http.MethodPut || r.Method == http.MethodPost) && b.isFullLocked() {
		return errorReply(http.StatusForbidden, "QuotaExceeded")
	}
	if _, exists := b.objects[u.name]; exists && r.Header.Get("If-None-Match") == "*" {
		return errorReply(http.StatusPreconditionFailed, "PreconditionFailed")
	}
	if r.Method == http.MethodPut {
		u.parts[part], u.changed = body, b.cfg.Now()
		return reply{status: http.StatusOK, header: http.Header{"Etag": {`"part"`}}}
	}
	var parts [][]byte
	var list strings.Builder
	for _, number := range slices.Sorted(maps.Keys(u.parts)) {
		parts = append(parts, u.parts[number])
		fmt.Fprintf(&list, "<Part><PartNumber>%d</PartNumber><Size>%d</Size></Part>", number, len(u.parts[number]))
	}
	if r.Method == http.MethodGet {
		return xmlReply("<ListPartsResult>%s</ListPartsResult>", &list)
	}
	delete(b.uploads, id)
	if r.Method == http.MethodDelete {
		return reply{status: http.StatusNoContent}
	}
	b.objects[u.name] = object{data: bytes.Join(parts, nil), etag: strconv.Quote(id), metadata: u.metadata}
	return xmlReply("<CompleteMultipartUploadResult><Key>%s</Key></CompleteMultipartUploadResult>", u.name)
}

// readLocked returns an object, or the range that the header selects.
func (b *Bucket) readLocked(key string, h http.Header) reply {
	o, ok := b.objects[key]
	if !ok {
		return errorReply(http.StatusNotFound, "NoSuchKey")
	}
	if want := h.Get("If-Match"); want != "" && want != o.etag {
		return errorReply(http.StatusPreconditionFailed, "PreconditionFailed")
	}
	answer := reply{status: http.StatusOK, header: o.metadata.Clone(), body: o.data}
	answer.header.Set("ETag", o.etag)
	if h.Get("Range") == "" {
		return answer
	}
	var first, last int
	if _, err := fmt.Sscanf(h.Get("Range"), "bytes=%d-%d", &first, &last); err != nil || first > last || first >= len(o.data) {
		return errorReply(http.StatusRequestedRangeNotSatisfiable, "InvalidRange")
	}
	last = min(last, len(o.data)-1)
	answer.status, answer.body = http.StatusPartialContent, o.data[first:last+1]
	answer.header.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", first, last, len(o.data)))
	return answer
}

// response converts the reply to the response to r, with the given body.
func (a reply) response(r *http.Request, body io.Reader) *http.Response {
	if a.header == nil {
		a.header = http.Header{}
	}
	a.header.Set("Content-Length", strconv.Itoa(len(a.body)))
	if r.Method == http.MethodHead {
		body = http.NoBody
	}
	return &http.Response{StatusCode: a.status, Header: a.header, ContentLength: int64(len(a.body)), Body: io.NopCloser(body), Request: r}
}
