// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: reads evaluate If-Match, If-None-Match and If-Range in the order of RFC 9110, so a range
// never comes from a different version than the caller named. Method: a short state, and one large
// enough to be cached.
func TestRestore_Preconditions(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		const piece = "Range: bytes=5-"
		for _, size := range []int{10, 100_000} {
			path, state := fmt.Sprint("/v1/state/", size), strings.Repeat("b", size)
			a.call("GET", path, "", "If-Match: *").want(t, 404, "not_found")
			a.call("PUT", path, strings.Repeat("a", size)).want(t, 201, "")
			a.call("PUT", path, state).want(t, 201, "")
			for headers, status := range map[string]int{
				`If-Match: "<v2>"`: 200, `If-Match: *`: 200, `If-Match: "a,b" ,, "<v2>"`: 200, `If-Match: "<v1>"|If-Match: "<v2>"`: 200,
				`If-Match: "<v1>"`: 412, `If-Match: W/"<v2>"`: 412, `If-Match: "x"`: 412, `If-Match: "<v1>"|` + piece: 412,
				`If-None-Match: W/"<v2>"`: 304, `If-None-Match: "<v1>", "<v2>"`: 304, `If-None-Match: *`: 304, `If-None-Match: "<v1>", "x"`: 200,
				`If-Match: "<v1>"|If-None-Match: "<v2>"`: 412, `If-Match: "<v2>"|If-None-Match: "<v2>"|` + piece: 304,
				`If-Range: "<v2>"|` + piece: 206, `If-Range: "<v1>"|` + piece: 200, `If-Range: W/"<v2>"|` + piece: 200, `If-Range: "<v1>"`: 200,
				`If-Range: Sat, 26 Dec 2026 01:00:00 GMT|` + piece: 200, `If-Range: "<v1>"|Range: bytes=999999-`: 200,
				`If-None-Match: ""<v2>""`: 304, `If-None-Match: "<v2>`: 304, `If-Range: ""<v2>""|` + piece: 206,
				`If-Match: "<v1>", "<v2>`: 400, `If-Match: "<v1>" "<v2>"`: 400, `If-None-Match: *, "<v2>"`: 400,
			} {
				got := a.call("GET", path, "", strings.Split(headers, "|")...)
				if got.StatusCode != status || status == 200 && got.body != state || status == 206 && got.body != state[5:] {
					t.Errorf("%d bytes with %s: %s with %d bytes, want %d", size, headers, got.Status, len(got.body), status)
				}
				if head := a.call("HEAD", path, "", strings.Split(headers, "|")...); status != 206 && head.StatusCode != status {
					t.Errorf("HEAD with %s: %s, want %d", headers, head.Status, status)
				}
			}
		}
	})
}

// Claim: the preconditions of a write may contain lists of tags, the wildcard * and weak tags.
func TestWrite_Preconditions(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		const state, back = "PUT /v1/state/x", "POST /v1/rollback/x"
		for _, tt := range []struct {
			request, headers string
			status           int
		}{
			{state, `If-Match: *`, 412},
			{"DELETE /v1/state/x", `If-Match: *`, 404},
			{state, `If-None-Match: "<v1>"`, 201},
			{state, `If-None-Match: W/"<v1>"`, 412},
			{state, `If-None-Match: "*"`, 400},
			{state, `If-Match: ""<v7>""`, 412},
			{state, `If-Match: W/"<v1>"`, 412},
			{state, `If-Match: "<v1>"|If-None-Match: *`, 412},
			{state, `If-Match: "<v7>", "<v8>"`, 412},
			{state, `If-Match: "<v7>", "<v1>"`, 201},
			{state, `If-Match: *|If-None-Match: "<v1>"`, 201},
			{back, `If-Match: "<v1>", "<v2>"`, 412},
			{back, `If-Match: *`, 201},
			{"DELETE /v1/agents/x", `If-None-Match: "<v4>"`, 412},
			{"DELETE /v1/agents/x", `If-Match: "<v3>", "<v4>"`, 204},
		} {
			method, path, _ := strings.Cut(tt.request, " ")
			body := map[string]string{state: "x", back: `{"version":<v1>}`}[tt.request]
			if got := a.call(method, path, body, strings.Split(tt.headers, "|")...); got.StatusCode != tt.status {
				t.Fatalf("%s with %s: %s %s, want %d", tt.request, tt.headers, got.Status, got.body, tt.status)
			}
		}
		a.call("PUT", "/v1/state/x", "x").want(t, 201, "")
		a.call("POST", "/v1/fork/y", `{"from":{"agent":"x"}}`, "If-Match: *").want(t, 412, "conflict")
		var writers sync.WaitGroup
		for range 8 { // "If-Match: *" must succeed for all concurrent writers, in any order
			writers.Go(func() {
				if got, err := a.try(t.Context(), "PUT", "/v1/state/x", "x", "If-Match: *", "Connection: close"); err != nil || got.StatusCode != http.StatusCreated {
					t.Errorf("%v, %s", err, got.body)
				}
			})
		}
		writers.Wait()
	})
}

// Claim: a write that is retried with the same idempotency key creates only one version, however
// the key is formatted. This holds whether or not the new version satisfies the write's
// precondition.
func TestWrite_RepeatsWithAnyPrecondition(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		for i, condition := range []string{`If-Match: *`, `If-Match: "<v1>", "<v2>", "<v3>"`, `If-Match: "<v1>", "<v9>"`, `If-None-Match: "<v2>"`} {
			path := fmt.Sprint("/v1/state/", i)
			a.call("PUT", path, "first").want(t, 201, "")
			for _, key := range []string{`"8e03978e-40d5-43e8-bc93-6894a57f9324"`, "8E03978E-40D5-43E8-BC93-6894A57F9324", "8e03978e40d543e8bc936894a57f9324"} {
				if got := a.call("PUT", path, "once", condition, "Idempotency-Key: "+key).want(t, 201, ""); got.Header.Get("ETag") != aged.Expand(`"<v2>"`) {
					t.Errorf("%s with the key %s made version %s", condition, key, got.Header.Get("ETag"))
				}
				a.call("PUT", path, "of somebody else").want(t, 201, "")
			}
		}
	})
}
