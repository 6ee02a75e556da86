// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/hawserdb/hawser/client/health"
)

// Claim: an HTTP check opens its own connection, and does not use the program's idle connections.
func TestHTTP_ConnectionOfItsOwn(t *testing.T) {
	var made atomic.Int64
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		if s == http.StateNew {
			made.Add(1)
		}
	}
	server.Start()
	defer server.Close()
	for name, c := range map[string]*http.Client{"default": http.DefaultClient, "own": {Transport: &http.Transport{}}} {
		made.Store(0)
		for _, work := range []bool{true, false, true} {
			if !work {
				check := c
				if name == "default" {
					check = nil
				}
				if err := health.HTTP(check, server.URL, 0)(t.Context()); err != nil {
					t.Fatal(err)
				}
				continue
			}
			resp, err := c.Get(server.URL)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
		}
		if made.Load() != 2 {
			t.Errorf("%s client: %d connections, want one of the program and one of the check", name, made.Load())
		}
		c.CloseIdleConnections()
	}
}
