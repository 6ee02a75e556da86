// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
)

// Claim: the profiler listens on loopback, and closes its port when it is stopped.
func TestProfiler_OnLoopback(t *testing.T) {
	var log strings.Builder
	end := openProfiler(t.Context(), 0, slog.New(slog.NewTextHandler(&log, nil)))
	address := regexp.MustCompile(`http://\S+/`).FindString(log.String())
	at, err := url.Parse(address)
	if err != nil || at.Hostname() != "127.0.0.1" {
		t.Fatalf("it is at %q, %v; the log: %s", address, err, &log)
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address+"goroutine?debug=1", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	page, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	if err != nil || !strings.Contains(string(page), "TestProfiler_OnLoopback") {
		t.Errorf("%s, %v: %.200s", resp.Status, err, page)
	}
	end()
	if conn, err := net.Dial("tcp", at.Host); err == nil {
		_ = conn.Close()
		t.Error("it still listens after its end")
	}
}

// Claim: the profiler rejects a browser request that uses another host name.
func TestProfiler_RefusesOtherHosts(t *testing.T) {
	for host, want := range map[string]int{
		"127.0.0.1:6060": http.StatusOK, "localhost:6060": http.StatusOK, "[::1]:6060": http.StatusOK,
		"evil.example:6060": http.StatusForbidden, "127.0.0.1.evil.example:80": http.StatusForbidden, "": http.StatusForbidden,
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/debug/pprof/", nil)
		r.Host = host
		w := httptest.NewRecorder()
		profiler().ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("host %q: %d, want %d", host, w.Code, want)
		}
	}
}
