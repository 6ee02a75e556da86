// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: no page of another site reaches the API through a browser, whether by DNS rebinding or by
// a cross-origin request. Programs and the node's own pages do. A state that contains a page cannot
// run scripts.
func TestGuard_WebPages(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		own := "Origin: " + a.base
		for _, headers := range [][]string{
			{"Host: localhost:7480"},
			{"Host: [::1]:7480"},
			{"Host: 10.0.0.7"},
			{"Host: Hawser.Example."},
			{own},
			{"Sec-Fetch-Site: same-origin"},
			{"Sec-Fetch-Site: none"},
		} {
			for _, method := range []string{"PUT", "GET"} {
				if got := a.call(method, "/v1/state/x", "<script>", headers...); got.StatusCode >= 400 {
					t.Errorf("%s with %s: %s %s", method, headers, got.Status, got.body)
				} else if got.Header.Get("Content-Security-Policy") == "" || got.Header.Get("X-Content-Type-Options") != "nosniff" {
					t.Errorf("%s: a browser may run what the state is: %v", method, got.Header)
				}
			}
		}
		for _, headers := range [][]string{
			{"Host: evil.example"},
			{"Host: evil.example:7480"},
			{"Host: localhost.evil.example"},
			{"Host: 127.0.0.1.evil.example"},
			{"Origin: http://evil.example"},
			{"Origin: null"},
			{"Sec-Fetch-Site: cross-site"},
			{"Sec-Fetch-Site: same-site"},
		} {
			for _, method := range []string{"PUT", "GET", "DELETE"} {
				got := a.call(method, "/v1/state/x", "hostile", headers...).want(t, 403, "permission_denied")
				if got.Header.Get("Access-Control-Allow-Origin") != "" {
					t.Errorf("%s with %s: %v", method, headers, got.Header)
				}
			}
		}
		if got := a.call("GET", "/v1/state/x", ""); got.body != "<script>" {
			t.Errorf("the state is %q", got.body)
		}
	})
}

// Claim: Identify runs before any handler, and can reject the request.
func TestGuard_Identify(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		n := c.Node(0)
		s, err := gateway.New(gateway.Config{Endpoint: n.ClientAddr(), Dial: n.DialClient, Identify: func(r *http.Request) (context.Context, error) {
			if r.Header.Get("Authorization") == "" {
				return nil, hawser.ErrUnauthenticated
			}
			return r.Context(), nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close(t.Context()) }()
		n.HandleHTTP(s)
		a := &api{t, "http://" + n.HTTPAddr()}
		a.call("PUT", "/v1/state/x", "1").want(t, 401, "unauthenticated")
		a.call("PUT", "/v1/state/x", "1", "Authorization: Bearer x").want(t, 201, "")
		n.HandleHTTP(gateway.Off("it is off"))
		a.call("GET", "/v1/state/x", "").want(t, 403, "permission_denied")
		if got := a.call("GET", "/healthz", ""); got.StatusCode != 200 || got.body != "ok\n" {
			t.Errorf("the probe answers %s %q", got.Status, got.body)
		}
	})
}
