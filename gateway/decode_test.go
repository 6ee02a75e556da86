// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// decodeFor decodes a request for a route as its handler does, but requires no parameter.
func decodeFor(t *testing.T, r route, query, body string) error {
	t.Helper()
	takes := parametersOf(r.in)
	takes.list = slices.DeleteFunc(takes.list, func(x *parameter) bool { return x.in == "path" })
	for i := range takes.list {
		takes.list[i].isRequired = false
	}
	held, _ := newStateLimiter(1, maxStateBytes).begin("")
	req := httptest.NewRequestWithContext(t.Context(), r.method, "/?"+query, strings.NewReader(body))
	return takes.decode(httptest.NewRecorder(), req, reflect.New(r.in).Elem(), held)
}

// optional lists the routes whose body may be missing, because the path fully specifies the action.
var optional = []string{
	"POST /v1/states", "POST /v1/renew", "POST /v1/open/{name...}", "POST /v1/rollback-to/{name...}",
	"PUT /v1/quarantine/{name...}", "DELETE /v1/quarantine/{name...}", "POST /v1/stream-urls/{name...}", "POST /v1/votes",
}

// Claim: every route with a JSON body rejects an empty or ambiguous body, so that a missing setting
// is never applied as a zero value. Method: the test sends the same invalid bodies to every such
// route.
func TestRoutes_RefuseEmptyAndAmbiguousBodies(t *testing.T) {
	tried := 0
	for _, r := range routes {
		takes, name := parametersOf(r.in), r.method+" "+r.path
		if takes.body == nil || takes.raw {
			continue
		}
		tried++
		key := ""
		for _, f := range reflect.VisibleFields(takes.body.Type) {
			tag := f.Tag.Get("json")
			if f.Type.Kind() == reflect.Bool && !strings.Contains(tag, ",omit") && f.Tag.Get("required") == "" {
				t.Errorf("%s: an absent %s would mean false; tag it as required, or as omitempty if false does nothing", name, tag)
			}
			if key == "" && tag != "" {
				key = `"` + strings.Split(tag, ",")[0] + `":null`
			}
		}
		for _, body := range []string{"", " \r\n", "\ufeff", "null", "{}", "{" + key + "}"} {
			if err := decodeFor(t, r, "", body); (err == nil) != slices.Contains(optional, name) {
				t.Errorf("%s with the body %q: %v", name, body, err)
			}
		}
		for body, want := range map[string]string{
			"{" + key + "}}": "data after the value", "{" + key + "}]": "data after the value", "{" + key + "," + key + "}": "duplicate key",
			"\ufeff{" + key + "," + strings.Replace(strings.ToUpper(key), "NULL", "null", 1) + "}": "duplicate key", "{\"J\xf6rg\":1}": "not UTF-8",
		} {
			if err := decodeFor(t, r, "", body); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s with the body %q: %v, want %q", name, body, err, want)
			}
		}
	}
	if tried < 20 {
		t.Errorf("only %d routes were tried", tried)
	}
}

// Claim: every route rejects a parameter that is not valid UTF-8, and no DELETE route silently
// ignores a body.
func TestRoutes_RefuseWhatTheyWouldMisread(t *testing.T) {
	for _, r := range routes {
		takes := parametersOf(r.in)
		for _, x := range takes.list {
			if x.in != "query" {
				continue
			}
			if err := decodeFor(t, r, x.name+"=J%F6rg", ""); err == nil || !strings.Contains(err.Error(), "not UTF-8") {
				t.Errorf("%s %s, %s: %v", r.method, r.path, x.name, err)
			}
		}
		if r.method == http.MethodDelete && (decodeFor(t, r, "", `{"prefix":"crew"}`) == nil || decodeFor(t, r, "", "{}") != nil) {
			t.Errorf("%s %s must refuse a body that names a prefix, and take an empty one", r.method, r.path)
		}
	}
}
