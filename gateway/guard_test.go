// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a page of another site cannot reach the API through a browser, either by DNS rebinding or
// by a cross-origin request. Programs and the node's own pages can reach the API. A state that
// contains an HTML page cannot run scripts.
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

// Claim: for a page of an allowed origin, a preflight succeeds without a token, and the page may
// read responses and errors. Its calls still need a token. Pages of other origins are rejected.
func TestOrigins_OnlyAllowedPagesCall(t *testing.T) {
	const page = "https://app.example"
	n := hawsertest.StartCluster(t, 1).Node(0)
	s, err := gateway.New(gateway.Config{Endpoint: n.ClientAddr(), Origins: []string{page}, Identify: func(r *http.Request) (context.Context, error) {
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
	const token, preflight = "Authorization: Bearer x", "Access-Control-Request-Method: PUT"
	for _, tt := range []struct {
		method, origin, header string
		status                 int
		allowed                string
	}{
		{"OPTIONS", page, preflight, 204, page},
		{"PUT", page, token, 201, page},
		{"GET", page, token, 200, page},
		{"GET", page, "Accept: */*", 401, page},
		{"GET", page, "Host: other.example", 403, page},
		{"OPTIONS", "https://other.example", preflight, 403, ""},
		{"PUT", "http://app.example", token, 403, ""},
		{"GET", page + ".other.example", token, 403, ""},
		{"GET", "null", token, 403, ""},
	} {
		got := a.call(tt.method, "/v1/state/x", "1", "Origin: "+tt.origin, "Sec-Fetch-Site: cross-site", tt.header)
		if got.StatusCode != tt.status || got.Header.Get("Access-Control-Allow-Origin") != tt.allowed || got.Header.Get("Vary") != "Origin" {
			t.Errorf("%s from %s with %s: %s %v", tt.method, tt.origin, tt.header, got.Status, got.Header)
		}
	}
}

// Claim: ParseOrigins normalizes origins to the form that browsers send. It rejects any other text,
// and does not quote that text in the error.
func TestParseOrigins(t *testing.T) {
	got, err := gateway.ParseOrigins([]string{"https://App.Example:443/", "http://localhost:3000", "http://[::1]:80", "http://a:8080"})
	if want := []string{"https://app.example", "http://localhost:3000", "http://[::1]", "http://a:8080"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
	for _, text := range []string{"", "*", "null", "app.example", "https://*.example", "https://a/path", "https://a?b", "ftp://a", "https://", "https://u:secret@a"} {
		if _, err := gateway.ParseOrigins([]string{text}); !errors.Is(err, hawser.ErrInvalid) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// Claim: ParseOrigins converts an internationalized host name to the ASCII form that browsers send.
func TestParseOrigins_InternationalHost(t *testing.T) {
	got, err := gateway.ParseOrigins([]string{"https://Bücher.example:443", "http://straße.example:8080/", "https://xn--bcher-kva.example", "http://[::1]:80"})
	want := []string{"https://xn--bcher-kva.example", "http://xn--strae-oqa.example:8080", "https://xn--bcher-kva.example", "http://[::1]"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := gateway.ParseOrigins([]string{"https://a\u200d.example"}); !errors.Is(err, hawser.ErrInvalid) {
		t.Errorf("a host with a misplaced joiner: %v", err)
	}
}
