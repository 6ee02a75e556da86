// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package connlimit

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
)

const testMaxConns = 16 // allows 14 concurrent requests, of which 13 may be streams

// serve serves paths of the form /identity/kind. The kinds stream and slow respond and then block.
func serve(t *testing.T) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{ConnContext: WithConn, ReadHeaderTimeout: time.Hour, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		Begin(w, r)
		identity, kind, _ := strings.Cut(r.URL.Path[1:], "/")
		if kind == "probe" {
			defer Probe(r)()
			return
		}
		who := Caller{Identity: identity, IsAdmin: identity == "root"}
		if identity == "stranger" {
			who = Caller{AuthErr: hawser.ErrUnauthenticated}
		}
		leave, err := Enter(w, r.WithContext(WithCaller(r.Context(), who)), kind == "stream")
		if err != nil {
			w.WriteHeader(http.StatusTooManyRequests)
			return
		}
		defer leave()
		if kind != "short" {
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
	})}
	go func() { _ = server.Serve(New(l, testMaxConns)) }()
	t.Cleanup(func() { _ = server.Close() })
	return l.Addr().String()
}

// get sends a request on a new connection, which stays open, and returns the response. Like a real
// client, it retries if the connection is closed, because a busy machine can exceed the grace
// period.
func get(t *testing.T, address, path string) *http.Response {
	t.Helper()
	c := &http.Client{Transport: &http.Transport{ResponseHeaderTimeout: 30 * time.Second}}
	t.Cleanup(c.CloseIdleConnections)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+path, http.NoBody)
	for attempt := 0; r != nil && attempt < 3; attempt++ {
		var resp *http.Response
		if resp, err = c.Do(r); err == nil {
			t.Cleanup(func() { _ = resp.Body.Close() })
			return resp
		}
	}
	t.Fatal(err)
	return nil
}

func enters(t *testing.T, address, path string) bool {
	t.Helper()
	return get(t, address, path).StatusCode == http.StatusOK //nolint:bodyclose // the body is closed at the end of the test
}

// Claim: a connection that has no admitted request is evicted to make room for a new one, whatever
// data it has sent. A connection with a running stream is not evicted.
func TestListener_EvictsUnprotectedConnections(t *testing.T) {
	for name, sent := range map[string]string{
		"silent":            "",
		"half a request":    "GET /a/short HTTP/1.1\r\n",
		"idle":              "GET /a/short HTTP/1.1\r\nHost: h\r\n\r\n",
		"stranger's upload": "PUT /stranger/short HTTP/1.1\r\nHost: h\r\nContent-Length: 9\r\n\r\nx",
		"probe with a body": "GET /a/probe HTTP/1.1\r\nHost: h\r\nContent-Length: 9\r\n\r\nx",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address := serve(t)
			stream, cut := get(t, address, "/a/stream"), make(chan struct{}) //nolint:bodyclose // the body is closed at the end of the test
			go func() {
				_, _ = io.Copy(io.Discard, stream.Body)
				close(cut)
			}()
			for range 2 * testMaxConns {
				c, err := net.Dial("tcp", address)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = c.Close() })
				_, _ = io.WriteString(c, sent)
			}
			if !enters(t, address, "/a/probe") || !enters(t, address, "/b/short") {
				t.Error("a new caller is refused")
			}
			select {
			case <-cut:
				t.Error("the stream was cut")
			default:
			}
		})
	}
}

// Claim: one identity cannot take all streams, streams leave slots for short requests, and probes
// and administrators are admitted when all slots are taken.
func TestListener_SharesAndReserve(t *testing.T) {
	address, streams := serve(t), 0
	for enters(t, address, "/a/stream") {
		streams++
	}
	if streams != 10 || !enters(t, address, "/b/stream") || !enters(t, address, "/a/short") {
		t.Fatalf("after %d streams of one identity, another stream or a short request is refused", streams)
	}
	for i := 0; enters(t, address, fmt.Sprintf("/c%d/slow", i)); i++ {
		if i == testMaxConns {
			t.Fatal("places have no bound")
		}
	}
	if !enters(t, address, "/a/probe") || !enters(t, address, "/root/short") {
		t.Error("a probe or an administrator is refused")
	}
}
