// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servertest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/backupstore"
)

// A rule simulates one vendor's requirement. It returns an error code, or "" to accept the request,
// and may modify the request.
type rule func(r *http.Request) (code string)

// serveWith starts a server that enforces a rule.
func serveWith(t *testing.T, enforce rule) string {
	t.Helper()
	behind, err := url.Parse(serve(t))
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(behind)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if code := enforce(r); code != "" {
			http.Error(w, "<Error><Code>"+code+"</Code></Error>", http.StatusForbidden)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func refuseIf(is bool, code string) string {
	if is {
		return code
	}
	return ""
}

// Under each vendor's rules, an archive can be written although an abandoned upload exists. The
// abandoned upload is listed if the credentials allow that.
func TestBucket_RulesOfVendors(t *testing.T) {
	for name, test := range map[string]struct {
		enforce            rule
		hidden, unmeasured bool
	}{
		"Object Lock demands a checksum": {enforce: func(r *http.Request) string {
			return refuseIf(r.Method == http.MethodPut && r.Header.Get("Content-MD5") == "", "InvalidRequest")
		}},
		"Google changes Accept-Encoding": {enforce: func(r *http.Request) string {
			return refuseIf(strings.Contains(r.Header.Get("Authorization"), "accept-encoding"), "SignatureDoesNotMatch")
		}},
		"MinIO lists uploads by whole keys": {enforce: func(r *http.Request) string {
			if q := r.URL.Query(); q.Has("uploads") && strings.HasSuffix(q.Get("prefix"), "/") {
				q.Set("prefix", "no such key")
				r.URL.RawQuery = q.Encode()
			}
			return ""
		}},
		"the key may list its prefix only": {enforce: func(r *http.Request) string {
			q := r.URL.Query()
			return refuseIf(r.Method == http.MethodGet && q.Has("uploads") && q.Get("prefix") == "", "AccessDenied")
		}},
		"the key may not list parts": {unmeasured: true, enforce: func(r *http.Request) string {
			return refuseIf(r.Method == http.MethodGet && r.URL.Query().Has("uploadId"), "AccessDenied")
		}},
		"the key may not list uploads": {hidden: true, enforce: func(r *http.Request) string {
			return refuseIf(r.Method == http.MethodGet && r.URL.Query().Has("uploads"), "AccessDenied")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			endpoint := serveWith(t, test.enforce)
			checkLeftover(t, open(t, "backups/hawser", endpoint), open(t, "backups", endpoint), test.hidden, test.unmeasured)
		})
	}
}

// checkLeftover checks that an archive can be written to b although b contains an abandoned upload.
// The location neighbour also contains an abandoned upload.
func checkLeftover(t *testing.T, b, neighbour backupstore.Place, hidden, unmeasured bool) {
	t.Helper()
	want := func(complete, unfinished int) []backupstore.File {
		t.Helper()
		whole, left, err := backupstore.List(t.Context(), b, ours)
		if err != nil || len(whole) != complete || len(left) != unfinished {
			t.Fatalf("%+v and %+v, %v; want %d and %d", whole, left, err, complete, unfinished)
		}
		return append(whole, left...)
	}
	leftover := backupstore.Name(ours, time.Now().Add(-time.Hour))
	if _, err := neighbour.Create(t.Context(), leftover); err != nil {
		t.Fatal(err)
	}
	want(0, 0)
	if _, err := b.Create(t.Context(), leftover); err != nil {
		t.Fatal(err)
	}
	if err := backupstore.Write(t.Context(), b, backupstore.Name(ours, time.Now()), nil, func(f io.Writer) error {
		_, err := io.WriteString(f, "an archive")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if hidden {
		want(1, 0)
		return
	}
	for _, f := range want(1, 1) {
		if f.Unfinished != "" && (f.Unmeasured != nil) != unmeasured {
			t.Errorf("%+v", f)
		}
		if err := b.Remove(t.Context(), f); err != nil {
			t.Error(err)
		}
	}
	want(0, 0)
}
