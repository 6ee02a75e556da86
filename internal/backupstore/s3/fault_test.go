// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/storage/iofault"
)

const (
	fileName = "20261220T120000Z-3f2a9c1d.hawser"
	fileText = "the bytes of a file, which the tests cut at every offset"
	listText = `<?xml version="1.0"?><ListBucketResult><Contents><Key>` + fileName + `</Key><Size>1</Size></Contents></ListBucketResult>`
)

// respond returns the response of a bucket that contains one file.
func respond(r *http.Request) *http.Response {
	w := httptest.NewRecorder()
	switch query := r.URL.Query(); {
	case query.Has("list-type"):
		_, _ = w.WriteString(listText)
	case query.Has("uploads") || query.Has("uploadId"):
		_, _ = w.WriteString("<Result><UploadId>1</UploadId></Result>")
	case strings.HasSuffix(r.URL.Path, fileName):
		w.Header().Set("ETag", `"1"`)
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(fileText))
	default:
		w.WriteHeader(http.StatusNotFound)
	}
	return w.Result()
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// faults lists the ways in which a connection ends.
var faults = map[string]func(context.Context) error{
	"dropped": func(context.Context) error { return fmt.Errorf("read: %w", io.EOF) },
	"cut":     func(context.Context) error { return io.ErrUnexpectedEOF },
	"closed":  func(context.Context) error { return io.EOF },
	"stalled": func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
}

// breakAfter returns the response to r, which ends with fault after n bytes of its body. A negative n
// omits the headers too.
func breakAfter(r *http.Request, n int, fault func(context.Context) error) (*http.Response, error) {
	ctx := r.Context()
	if n < 0 {
		return nil, fault(ctx)
	}
	response := respond(r)
	if r.Method == http.MethodHead {
		return response, nil
	}
	response.Body = io.NopCloser(io.MultiReader(io.LimitReader(response.Body, int64(n)), readerFunc(func([]byte) (int, error) { return 0, fault(ctx) })))
	return response, nil
}

// withBucket calls test in virtual time, and returns the duration of the call.
func withBucket(t *testing.T, transport transportFunc, test func(context.Context, *Bucket) error) (took time.Duration, err error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var b *Bucket
		b, err = NewWithTransport("s3://backups?endpoint=http://storage.test", func(name string) string {
			return map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}[name]
		}, transport)
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		err = test(t.Context(), b)
		took = time.Since(began)
	})
	return took, err
}

// readFile reads the file with several goroutines, as a verification does.
func readFile(ctx context.Context, b *Bucket) error {
	in, err := b.Open(ctx, fileName)
	if err != nil {
		return err
	}
	var readers sync.WaitGroup
	errs := make([]error, 3)
	for i := range errs {
		readers.Go(func() {
			got, err := io.ReadAll(io.NewSectionReader(in, 0, in.Size()))
			if errs[i] = err; err == nil && string(got) != fileText {
				errs[i] = fmt.Errorf("read %q", got)
			}
		})
		synctest.Wait()
	}
	readers.Wait()
	return errors.Join(errs...)
}

func listFile(ctx context.Context, b *Bucket) error {
	files, err := b.List(ctx)
	if err == nil && len(files) != 1 {
		err = fmt.Errorf("listed %v", files)
	}
	return err
}

func writeFile(ctx context.Context, b *Bucket) error {
	return backupstore.Write(ctx, b, backupstore.Name("00000000", time.Now()), nil, func(w io.Writer) error {
		_, err := io.WriteString(w, fileText)
		return err
	})
}

func isPlainFailure(err error) bool {
	for _, misleading := range []error{io.EOF, io.ErrUnexpectedEOF, fs.ErrNotExist, fs.ErrPermission, hawser.ErrCorrupt, context.Canceled} {
		if errors.Is(err, misleading) {
			return false
		}
	}
	return iofault.Is(err)
}

// Claim: a download resumes at the offset at which its response has ended, and a listing is repeated.
// Method: break the first response at every offset.
func TestBucket_ResponseBreaks(t *testing.T) {
	for kind, fault := range faults {
		for text, call := range map[string]func(context.Context, *Bucket) error{fileText: readFile, listText: listFile} {
			for n := -1; n < len(text); n++ {
				var ranges []string
				took, err := withBucket(t, func(r *http.Request) (*http.Response, error) {
					if r.Method == http.MethodGet {
						if ranges = append(ranges, r.Header.Get("Range")); len(ranges) == 1 {
							return breakAfter(r, n, fault)
						}
					}
					return respond(r), nil
				}, call)
				if err != nil || took > stallTimeout+time.Second || text == fileText && ranges[1] != fmt.Sprintf("bytes=%d-%d", max(n, 0), len(text)-1) {
					t.Fatalf("%s after %d bytes of %q: %v after %v, with the ranges %q", kind, n, text, err, took, ranges)
				}
			}
		}
	}
}

// Claim: every call survives one failed request. If a request fails permanently, the call returns a
// plain failure after about a minute. Method: fail each request of each call.
func TestBucket_RequestFails(t *testing.T) {
	for kind, fault := range faults {
		for name, call := range map[string]func(context.Context, *Bucket) error{"read": readFile, "list": listFile, "write": writeFile} {
			for failing, requests := 0, 1; failing < requests; failing++ {
				run := func(times int) (took time.Duration, err error) {
					requests = 0
					var broken string
					return withBucket(t, func(r *http.Request) (*http.Response, error) {
						if requests++; requests == failing+1 {
							broken = r.Method + r.URL.String()
						}
						if broken == r.Method+r.URL.String() && times > 0 {
							times--
							return breakAfter(r, -1, fault)
						}
						return respond(r), nil
					}, call)
				}
				if took, err := run(1000); !isPlainFailure(err) || took > 65*time.Second || kind == "stalled" && !strings.Contains(err.Error(), "silent") {
					t.Errorf("%s, request %d is always %s: %v after %v", name, failing, kind, err, took)
				}
				if _, err := run(1); err != nil {
					t.Errorf("%s, request %d is %s once: %v", name, failing, kind, err)
				}
				requests-- // one request was repeated
			}
		}
	}
}

// Claim: a download continues for as long as it makes progress.
func TestDownload_SlowProgress(t *testing.T) {
	for name, transport := range map[string]transportFunc{
		"each response is cut": func(r *http.Request) (*http.Response, error) { return breakAfter(r, 1, faults["cut"]) },
		"each response stalls": func(r *http.Request) (*http.Response, error) { return breakAfter(r, 5, faults["stalled"]) },
		"each byte is late": func(r *http.Request) (*http.Response, error) {
			response := respond(r)
			body := iotest.OneByteReader(response.Body)
			response.Body = io.NopCloser(readerFunc(func(p []byte) (int, error) {
				time.Sleep(5 * time.Second)
				if err := r.Context().Err(); err != nil {
					t.Error("the request was abandoned")
				}
				return body.Read(p)
			}))
			return response, nil
		},
	} {
		if _, err := withBucket(t, transport, readFile); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Claim: a download accepts only the requested range of the file that it has opened.
func TestDownload_WrongResponse(t *testing.T) {
	for want, change := range map[string]func(*http.Request) *http.Response{
		"must support range requests": func(r *http.Request) *http.Response {
			r.Header.Del("Range")
			return respond(r)
		},
		"does not match offset 9": func(r *http.Request) *http.Response {
			r.Header.Set("Range", "bytes=0-")
			return respond(r)
		},
		"was replaced": func(r *http.Request) *http.Response {
			response := respond(r)
			response.Header.Set("ETag", `"2"`)
			return response
		},
		"replaced during": func(r *http.Request) *http.Response {
			return &http.Response{StatusCode: http.StatusPreconditionFailed, Body: http.NoBody}
		},
		"404": func(*http.Request) *http.Response { // from a proxy, without the service's error code
			return &http.Response{StatusCode: http.StatusNotFound, Body: http.NoBody}
		},
	} {
		_, err := withBucket(t, func(r *http.Request) (*http.Response, error) {
			if strings.HasPrefix(r.Header.Get("Range"), "bytes=9-") {
				return change(r.Clone(r.Context())), nil
			}
			return breakAfter(r, 9, faults["cut"])
		}, readFile)
		if !isPlainFailure(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// Claim: a listing that the service has truncated without a way to continue is an error.
func TestBucket_TruncatedListing(t *testing.T) {
	_, err := withBucket(t, func(*http.Request) (*http.Response, error) {
		body := bytes.NewBufferString("<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>")
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(body)}, nil
	}, listFile)
	if !isPlainFailure(err) {
		t.Error(err)
	}
}

// Claim: a missing credentials file is not taken for a missing backup.
func TestBucket_MissingCredentials(t *testing.T) {
	b, err := NewWithTransport("s3://backups?endpoint=http://storage.test&credentials="+t.TempDir()+"/missing", func(string) string { return "" },
		transportFunc(func(r *http.Request) (*http.Response, error) { return respond(r), nil }))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := b.Open(t.Context(), fileName); !isPlainFailure(err) {
		t.Error(err)
	}
}
