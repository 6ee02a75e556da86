// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
)

var content = bytes.Repeat([]byte("0123456789"), 100_000)

func fileName(second int64) string { return backupstore.Name("0123abcd", time.Unix(second, 0)) }

// filled returns a bucket with n files, and Hawser's S3 client for it.
func filled(t *testing.T, n int64, onChange func(Change)) (*Bucket, backupstore.Place) {
	t.Helper()
	b := New(Config{PageSize: 2, Now: time.Now, OnChange: onChange})
	place, err := s3.NewWithTransport(Address, Getenv, &Link{Bucket: b, Name: "writer"})
	if err != nil {
		t.Fatal(err)
	}
	for i := range n {
		if err := backupstore.Write(t.Context(), place, fileName(i), nil, func(w io.Writer) error { _, err := w.Write(content); return err }); err != nil {
			t.Fatal(err)
		}
	}
	return b, place
}

// Claim: Hawser's S3 client can write, list, read and remove files. A stale listing and a clone keep
// showing a removed file.
func TestBucket_ServesTheClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var last Change
		b, place := filled(t, 5, func(c Change) { last = c })
		if _, err := place.Create(t.Context(), fileName(9)); err != nil {
			t.Fatal(err)
		}
		expect := func(complete int) []backupstore.File {
			t.Helper()
			l, err := backupstore.ListAll(t.Context(), place, "", time.Time{})
			if err != nil || len(l.Archives) != complete || len(l.Unfinished) != 1 {
				t.Fatalf("got %+v, %v; want %d files and an upload", l, err, complete)
			}
			return l.Archives
		}
		newest := expect(5)[0]
		in, err := place.Open(t.Context(), newest.Name)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(io.NewSectionReader(in, 0, in.Size())); err != nil || !bytes.Equal(got, content) {
			t.Errorf("read %d bytes: %v", len(got), err)
		}
		clone, heal := b.Clone(), b.Inject(Fault{Kind: Stale, Rate: 1})
		if err := place.Remove(t.Context(), newest); err != nil || last.Name != newest.Name || last.Data != nil || !slices.Equal(last.Names, b.Names()) {
			t.Errorf("the last change is of %q: %v", last.Name, err)
		}
		expect(5)
		heal()
		if expect(4); len(clone.Names()) != 5 {
			t.Errorf("the clone has %q", clone.Names())
		}
	})
}

// Claim: each fault fails a download in the ways in which a real connection does, and never alters a byte.
// A client that waits indefinitely is reported.
func TestLink_Faults(t *testing.T) {
	for kind, want := range map[Kind][]string{
		Drop: {"EOF before"}, Cut: {"reset within", "unexpected EOF within"}, Stall: {"hang before", "hang within"}, Throttle: {"Service Unavailable", "Too Many Requests"},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, _ := filled(t, 1, nil)
			b.Inject(Fault{Kind: kind, Rate: 1})
			var got []string
			for range 20 {
				got = append(got, download(t.Context(), t, b))
			}
			if slices.Sort(got); !slices.Equal(slices.Compact(got), want) {
				t.Errorf("fault %d: got %q, want %q", kind, got, want)
			}
		})
	}
}

// download reads the first file without retries, and describes the failure.
func download(ctx context.Context, t *testing.T, b *Bucket) string {
	t.Helper()
	var hang error
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://bucket.invalid/backups/"+fileName(0), http.NoBody)
	r.Header.Set("Range", "bytes=0-999999")
	response, err := (&Link{Bucket: b, OnHang: func(err error) { hang = err }}).RoundTrip(r)
	when := " before"
	if err == nil {
		defer response.Body.Close()
		if response.StatusCode != http.StatusPartialContent {
			return http.StatusText(response.StatusCode)
		}
		var got strings.Builder
		if _, err = io.Copy(&got, response.Body); !bytes.HasPrefix(content, []byte(got.String())) {
			t.Error("the download has other bytes than the file")
		}
		when = " within"
	}
	for text, cause := range map[string]error{"EOF": io.EOF, "unexpected EOF": io.ErrUnexpectedEOF, "reset": syscall.ECONNRESET, "hang": hang} {
		if err != nil && errors.Is(err, cause) {
			return text + when
		}
	}
	return "no known failure"
}
