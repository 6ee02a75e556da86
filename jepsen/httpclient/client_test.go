// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package httpclient

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
)

// Claim: a write that a node received before it died has an unknown outcome, even if the retry
// cannot connect. A node that never listened has received nothing.
func TestClient_NodeDiesWithARequest(t *testing.T) {
	var node *httptest.Server
	node = httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			_ = node.Listener.Close()
			panic(http.ErrAbortHandler) // closes the connection without an answer
		}
	}))
	defer node.Close()
	c := New("i", "", []string{strings.TrimPrefix(node.URL, "http://")})
	defer c.Close()
	if _, err := c.do(t.Context(), request{method: http.MethodGet, path: "state/a"}); err != nil { // this request opens a connection that the save reuses
		t.Fatal(err)
	}
	save := func(limit time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		_, err := c.do(ctx, request{
			method: http.MethodPut, path: "state/a", header: map[string]string{"Idempotency-Key": "k"}, body: []byte("x"), once: true,
		})
		return err
	}
	if err := save(30 * time.Second); !errors.Is(err, hawser.ErrOutcomeUnknown) {
		t.Errorf("the node died with it: %v", err)
	}
	if err := save(50 * time.Millisecond); !errors.Is(err, hawser.ErrUnavailable) {
		t.Errorf("no node was there: %v", err)
	}
}

// Claim: a client that receives a grant after its lease may have expired does not own the agent.
func TestClient_ClaimComesLate(t *testing.T) {
	const ttl = 50 * time.Millisecond
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasPrefix(r.URL.Path, "/v1/claims/"):
			time.Sleep(ttl) // the lease is not renewed, so it expires
			_, _ = w.Write([]byte(`{"granted":true,"fence":"7"}`))
		case r.URL.Path == "/v1/renew":
			http.Error(w, `{"code":"unavailable","retry":"never"}`, http.StatusServiceUnavailable)
		}
	}))
	defer node.Close()
	c := New("i", "", []string{strings.TrimPrefix(node.URL, "http://")})
	defer c.Close()
	if _, err := c.Claim(t.Context(), "a", ttl, func(string, time.Time) {}); !errors.Is(err, hawser.ErrOwnershipLost) {
		t.Errorf("%v, want %v", err, hawser.ErrOwnershipLost)
	}
}
