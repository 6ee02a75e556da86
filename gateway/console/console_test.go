// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/gateway/console"
)

// Claim: every file that the page loads exists, and the page has no inline script or style. All
// files together take at most 300 KB when compressed.
func TestFind_WholePage(t *testing.T) {
	page := get(t, "/", "")
	text := page.Body.String()
	if regexp.MustCompile(`<style|\son\w+=|\sstyle=|<script[^>]*>[^<]`).MatchString(text) {
		t.Errorf("the policy forbids scripts and styles within the page:\n%s", text)
	}
	links := regexp.MustCompile(`(?:src|href)="([^"]+)"`).FindAllStringSubmatch(text, -1)
	if len(links) < 3 {
		t.Fatalf("the page loads only %v", links)
	}
	var all bytes.Buffer
	packed := gzip.NewWriter(&all)
	paths := []string{"/"}
	for _, link := range links {
		paths = append(paths, "/"+link[1])
	}
	for _, font := range regexp.MustCompile(`url\("?([^")]+)"?\)`).FindAllStringSubmatch(get(t, "/console.css", "").Body.String(), -1) {
		paths = append(paths, "/"+strings.TrimPrefix(font[1], "./"))
	}
	for _, path := range paths {
		if _, err := packed.Write(get(t, path, "").Body.Bytes()); err != nil {
			t.Fatal(err)
		}
	}
	if err := packed.Close(); err != nil {
		t.Fatal(err)
	}
	if t.Logf("%d files with %d bytes", len(paths), all.Len()); all.Len() > 300_000 {
		t.Errorf("the console has %d bytes", all.Len())
	}
	for _, path := range []string{"/index.html", "/built", "/console.go", "/../console.go", ""} {
		if console.Find(path) != nil {
			t.Errorf("%q is served", path)
		}
	}
}

// Claim: a browser that has a current copy of a file gets 304 Not Modified, and every response
// carries the Content-Security-Policy.
func TestFile_Headers(t *testing.T) {
	first := get(t, "/console.js", "")
	for name, want := range map[string]string{
		"Content-Type": "text/javascript; charset=utf-8", "X-Content-Type-Options": "nosniff", "Referrer-Policy": "no-referrer",
	} {
		if got := first.Header().Get(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	for _, want := range []string{"default-src 'none'", "script-src 'self';", "connect-src 'self';", "frame-ancestors 'none'"} {
		if got := first.Header().Get("Content-Security-Policy"); !strings.Contains(got, want) {
			t.Errorf("the policy %q lacks %s", got, want)
		}
	}
	if again := get(t, "/console.js", first.Header().Get("ETag")); again.Code != http.StatusNotModified || again.Body.Len() != 0 {
		t.Errorf("the file that a browser has is sent again: %d", again.Code)
	}
}

func get(t *testing.T, path, has string) *httptest.ResponseRecorder {
	t.Helper()
	file := console.Find(path)
	if file == nil {
		t.Fatalf("there is no %s", path)
	}
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)
	if has != "" {
		r.Header.Set("If-None-Match", has)
	}
	w := httptest.NewRecorder()
	file.ServeHTTP(w, r)
	return w
}
