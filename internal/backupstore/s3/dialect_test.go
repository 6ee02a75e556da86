// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/backupstore"
)

// refusal returns a response with the service's error code.
func refusal(status int, code string) *http.Response {
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader("<Error><Code>" + code + "</Code></Error>"))}
}

// Claim: a file is readable if a proxy weakens its entity tag, and a replacement is still detected.
func TestDownload_WeakETag(t *testing.T) {
	for downloaded, want := range map[string]error{`W/"1"`: nil, `"1"`: nil, `W/"2"`: errReplaced} {
		_, err := withBucket(t, func(r *http.Request) (*http.Response, error) {
			response := respond(r) // compares If-Match strongly
			response.Header.Set("ETag", downloaded)
			if r.Method == http.MethodHead {
				response.Header.Set("ETag", `W/"1"`)
			}
			return response, nil
		}, readFile)
		if (err == nil) != (want == nil) || err != nil && !strings.Contains(err.Error(), want.Error()) {
			t.Errorf("a download with the tag %s: got %v, want %v", downloaded, err, want)
		}
	}
}

// Claim: a removal succeeds if its retry finds the file or the upload missing, but not after any other 404.
func TestRemove_Repeated(t *testing.T) {
	for code, wantOK := range map[string]bool{"NoSuchKey": true, "NoSuchBucket": false, "": false} {
		for _, f := range []backupstore.File{{Name: fileName}, {Name: fileName, Unfinished: "1"}} {
			requests := 0
			_, err := withBucket(t, func(*http.Request) (*http.Response, error) {
				if requests++; requests == 1 {
					return refusal(http.StatusServiceUnavailable, "ServiceUnavailable"), nil
				}
				return refusal(http.StatusNotFound, code), nil
			}, func(ctx context.Context, b *Bucket) error { return b.Remove(ctx, f) })
			if (err == nil) != wantOK || errors.Is(err, fs.ErrNotExist) {
				t.Errorf("code %q, upload %q: %v", code, f.Unfinished, err)
			}
		}
	}
}

// Claim: no request has the parameter x-id.
func TestBucket_OmitsOperationName(t *testing.T) {
	_, err := withBucket(t, func(r *http.Request) (*http.Response, error) {
		if r.URL.Query().Has("x-id") {
			return refusal(http.StatusNotImplemented, "NotImplemented"), nil
		}
		return respond(r), nil
	}, func(ctx context.Context, b *Bucket) error {
		return errors.Join(readFile(ctx, b), listFile(ctx, b), writeFile(ctx, b), b.Remove(ctx, backupstore.File{Name: fileName}))
	})
	if err != nil {
		t.Error(err)
	}
}

// Claim: a commit does not replace a file that another writer has created during the upload. It succeeds
// on a service without conditional writes.
func TestCommit_Conditional(t *testing.T) {
	for name, tt := range map[string]struct {
		status  int // the response to a conditional commit
		isTaken bool
		wantOK  bool
	}{
		"taken":            {status: http.StatusPreconditionFailed, isTaken: true},
		"concurrent write": {status: http.StatusConflict},
		"not implemented":  {status: http.StatusNotImplemented, wantOK: true},
		"unknown header":   {status: http.StatusBadRequest, wantOK: true},
	} {
		wasRefused, isWritten := false, false
		_, err := withBucket(t, func(r *http.Request) (*http.Response, error) {
			isCommit := r.Method == http.MethodPost && r.URL.Query().Has("uploadId")
			switch {
			case isCommit && r.Header.Get("If-None-Match") == "*":
				wasRefused = true
				return refusal(tt.status, "Refused"), nil
			case isCommit:
				isWritten = true
			case r.Method == http.MethodHead && wasRefused && tt.isTaken:
				r = r.Clone(r.Context())
				r.URL.Path = "/" + fileName
			}
			return respond(r), nil
		}, writeFile)
		if (err == nil) != tt.wantOK || isWritten != tt.wantOK || errors.Is(err, fs.ErrExist) != tt.isTaken {
			t.Errorf("%s: error %v, written %v", name, err, isWritten)
		}
	}
}
