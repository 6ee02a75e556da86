// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/gateway"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// withAPI makes the first node serve the HTTP API.
func withAPI(t *testing.T, c *hawsertest.Cluster) {
	t.Helper()
	n := c.Node(0)
	api, err := gateway.New(gateway.Config{Endpoint: n.ClientAddr(), Dial: n.DialClient, Local: n.LocalCalls()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = api.Close(context.WithoutCancel(t.Context())) })
	n.HandleHTTP(api)
}

// overHTTP sends a request such as "GET /metrics" to the first node. It returns the status, and a
// function that reads the body. The request stays open until the test ends.
func overHTTP(t *testing.T, c *hawsertest.Cluster, request, host, token, body string) (status int, text func() string) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	var resp *http.Response
	c.Eventually(request+" is answered", func() error { // on a busy machine, a node at its connection limit may close a new connection
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+c.Node(0).HTTPAddr()+path, strings.NewReader(body))
		if err != nil {
			return err
		}
		if r.Host, r.Close = host, true; token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		resp, err = http.DefaultClient.Do(r) //nolint:bodyclose // the body is closed at the end of the test
		return err
	})
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp.StatusCode, func() string {
		all, _ := io.ReadAll(resp.Body)
		return string(all)
	}
}

// Claim: neither unauthenticated callers nor a single authenticated reader can block the HTTP port.
// Every long-polling route counts against the limit on streams. Method: limit a node to 16
// connections, open more idle connections than that, and then open as many streams as one reader is
// allowed.
func TestHTTP_NoCallerBlocksThePort(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone, hawsertest.WithConfig(func(cfg *cluster.Config) { cfg.Tuning.HTTPConnections = 16 }))
	withAPI(t, c)
	root := guarded(t, c)
	rule := func(who string) client.AccessRule {
		return client.AccessRule{Identity: who, Role: "write", Namespace: "default"}
	}
	greedy, other := identity(t, as(t, c, 0, root), rule("greedy")), identity(t, as(t, c, 0, root), rule("other"))
	expect := func(want int, request, token, body string) {
		t.Helper()
		if status, text := overHTTP(t, c, request, "", token, body); status != want {
			t.Fatalf("%s: %d %s, want %d", request, status, text(), want)
		}
	}
	for range 10 {
		expect(http.StatusOK, "GET /v1/events", greedy, "")
	}
	for _, r := range gateway.Routes() { // the stream limit is checked first, so the requests need not be valid
		request := r.Method + " " + strings.NewReplacer("{name...}", "a", "{id}", "a").Replace(r.Path)
		expect(http.StatusTooManyRequests, request+"?wait_ms=60000", greedy, "")
	}
	expect(http.StatusTooManyRequests, "GET /v1/events", greedy, "")
	expect(http.StatusTooManyRequests, "POST /v1/transactions", greedy, "")
	for range 12 {
		silent, err := net.Dial("tcp", c.Node(0).HTTPAddr())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = silent.Close() })
	}
	expect(http.StatusOK, "GET /healthz", "", "")
	expect(http.StatusOK, "GET /v1/events", other, "")
	expect(http.StatusCreated, "PUT /v1/state/a", greedy, "x")
	expect(http.StatusOK, "GET /v1/access", root, "")
	expect(http.StatusUnauthorized, "PUT /v1/state/a", "", "x")
	expect(http.StatusUnauthorized, "PUT /v1/state/a", "", strings.Repeat("x", 4<<20))
}

// Claim: a request that outlasts the drain is ended, and does not make the stop fail.
func TestHTTP_SlowRequestDoesNotFailTheStop(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	c.Node(0).HandleHTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	if status, _ := overHTTP(t, c, "GET /v1/slow", "", "", ""); status != http.StatusOK {
		t.Fatalf("status %d, want %d", status, http.StatusOK)
	}
	if err := c.Node(0).Close(t.Context()); err != nil {
		t.Fatalf("stop the node: %v", err)
	}
}

// Claim: probes and scrapes work with any host name. A request with an unknown host name sees no
// agent names, because a web page may have sent it. A request with a token sees agent names under
// any host name.
func TestHTTP_UnknownHostsSeeNoAgents(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone, hawsertest.WithConfig(func(cfg *cluster.Config) { cfg.HTTPHosts = []string{"hawser.example"} }))
	names := func(host, token string) bool {
		for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
			if status, text := overHTTP(t, c, "GET "+path, host, token, ""); status != http.StatusOK || host == "page.example" && token == "" && strings.Contains(text(), "board/plan") {
				t.Errorf("%s by %q: status %d, or it names the agent", path, host, status)
			}
		}
		_, text := overHTTP(t, c, "GET /metrics", host, token, "")
		return strings.Contains(text(), "board/plan")
	}
	c.Eventually("the metrics name the agent", func() error {
		if _, err := c.Client().Agent("board/plan").Save(t.Context(), []byte("x"), client.Overwrite()); err != nil || names("", "") {
			return err
		}
		return errors.New("not yet")
	})
	for host, want := range map[string]bool{"localhost:7480": true, "[::1]:7480": true, "Hawser.example.:80": true, "page.example": false} {
		if names(host, "") != want {
			t.Errorf("by %q the metrics name the agent: %v, want %v", host, !want, want)
		}
	}
	if !names("page.example", guarded(t, c)) {
		t.Error("an administrator's scrape lacks the agent")
	}
}

// Claim: a grant request that omits the namespace does not accidentally grant a role for the whole
// cluster. The exception is a role that exists only cluster-wide.
func TestHTTP_GrantNamesItsNamespace(t *testing.T) {
	c := hawsertest.StartCluster(t, 1, simtest.Alone)
	withAPI(t, c)
	for keys, want := range map[string]int{
		`"role":"write"`: http.StatusBadRequest, `"role":"write","namespace":null`: http.StatusBadRequest, `"role":"admin"`: http.StatusNoContent,
		`"role":"write","namespace":""`: http.StatusNoContent, `"role":"write","namespace":"default"`: http.StatusNoContent,
	} {
		if status, text := overHTTP(t, c, "PUT /v1/access/rules", "", "", `{"identity":"ci",`+keys+"}"); status != want {
			t.Errorf("%s: %d %s, want %d", keys, status, text(), want)
		}
	}
}
