// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// Claim: the previous release's clients still work with the HTTP API. Method: the test derives one
// line from each route, parameter, status, error code and field in openapi.json, and compares the
// lines with those of that release. TestReference_OpenAPI checks that openapi.json matches the
// handlers.
func TestReleased_HTTP(t *testing.T) {
	compat.Wire(t, "http.txt", listHTTP(t, description))
}

// Claim: the comparison detects exactly the changes that break programs.
func TestReleased_HTTPFindsBreaks(t *testing.T) {
	const was = `{"paths": {"/v1/a": {"put": {
		"parameters": [{"in": "query", "name": "limit", "schema": {"type": "integer"}}],
		"requestBody": {"content": {"application/json": {"schema": {"type": "object", "properties": {"on": {"type": "boolean"}}}}}},
		"responses": {"200": {"content": {"application/json": {"schema": {"$ref": "#/components/schemas/a"}}}}, "409": {"description": "busy, fenced"}}}}},
		"components": {"schemas": {"a": {"type": "object", "properties": {"size": {"type": "number"}}, "required": ["size"]}}}}`
	list := []byte(strings.Join(listHTTP(t, []byte(was)), "\n"))
	for _, tc := range []struct {
		from, to string
		breaks   bool
	}{
		{`"size": {`, `"more": {"type": "string"}, "size": {`, false},
		{`"parameters": [`, `"parameters": [{"in": "query", "name": "more", "schema": {"type": "string"}}, `, false},
		{`busy, `, `busy, refused, `, false},
		{`"/v1/a"`, `"/v1/b"`, true},
		{`"limit"`, `"most"`, true},
		{`"limit"`, `"limit", "required": true`, true},
		{`"parameters": [`, `"parameters": [{"in": "query", "name": "more", "required": true}, `, true},
		{`"on"`, `"off"`, true},
		{`"number"`, `"string"`, true},
		{`["size"]`, `[]`, true},
		{`"200"`, `"201"`, true},
		{`busy, `, ``, true},
	} {
		missing := compat.Missing(list, listHTTP(t, []byte(strings.Replace(was, tc.from, tc.to, 1))))
		if breaks := len(missing) > 0; breaks != tc.breaks {
			t.Errorf("%s becomes %s: %q is missing", tc.from, tc.to, missing)
		}
	}
}

// httpSchema is the subset of JSON Schema that openapi.json uses.
type httpSchema struct {
	Ref                         string `json:"$ref"`
	Type                        string
	Enum, Required              []string
	Properties                  map[string]httpSchema
	Items, AdditionalProperties *httpSchema
}

// httpMessage is a request's body, or a response.
type httpMessage struct {
	Required    bool
	Description string
	Headers     map[string]any
	Content     map[string]struct{ Schema httpSchema }
}

// httpLister writes a line for each feature that a client may rely on. Schemas are inlined, so that
// their names may change.
type httpLister struct {
	Paths map[string]map[string]struct {
		Parameters []struct {
			In, Name string
			Required bool
			Schema   httpSchema
		}
		RequestBody httpMessage
		Responses   map[string]httpMessage
	}
	Components struct{ Schemas map[string]httpSchema }
	lines      []string
}

func readOpenAPI(t *testing.T, openapi []byte) *httpLister {
	t.Helper()
	var l httpLister
	if err := json.Unmarshal(openapi, &l); err != nil {
		t.Fatal(err)
	}
	return &l
}

func listHTTP(t *testing.T, openapi []byte) []string {
	t.Helper()
	l := readOpenAPI(t, openapi)
	for path, methods := range l.Paths {
		for method, op := range methods {
			route := strings.ToUpper(method) + " " + path
			var required []string
			for _, p := range op.Parameters {
				l.schema(fmt.Sprintf("%s takes %s %s", route, p.In, p.Name), p.Schema, false)
				if p.Required {
					required = append(required, p.Name)
				}
			}
			slices.Sort(required)
			l.lines = append(l.lines, fmt.Sprintf("%s requires %v", route, required))
			l.message(route+" takes", op.RequestBody, false)
			for status, response := range op.Responses {
				if status < "400" {
					l.message(route+" answers "+status, response, true)
					continue
				}
				for code := range strings.SplitSeq(response.Description, ", ") {
					l.lines = append(l.lines, "error "+code+" has status "+status)
				}
			}
		}
	}
	for _, name := range []string{"problem", "savePart", "restoredPart"} { // the schemas of error responses, and of the JSON lines in multi-state bodies
		l.schema(name+" ", l.Components.Schemas[name], name != "savePart")
	}
	return l.lines
}

func (l *httpLister) message(where string, m httpMessage, isAnswer bool) {
	if isAnswer {
		l.lines = append(l.lines, where)
	}
	for name := range m.Headers {
		l.lines = append(l.lines, where+" header "+name)
	}
	for kind, body := range m.Content {
		l.schema(where+" "+kind+" ", body.Schema, isAnswer)
	}
}

func (l *httpLister) schema(where string, s httpSchema, isAnswer bool) {
	if name, ok := strings.CutPrefix(s.Ref, "#/components/schemas/"); ok {
		s = l.Components.Schemas[name]
	}
	l.lines = append(l.lines, strings.Join(strings.Fields(where+" "+s.Type), " "))
	for _, value := range s.Enum {
		l.lines = append(l.lines, where+" may be "+value)
	}
	for name, field := range s.Properties {
		l.schema(where+"."+name, field, isAnswer)
		if isAnswer && slices.Contains(s.Required, name) {
			l.lines = append(l.lines, where+"."+name+" is always there")
		}
	}
	if s.Items != nil {
		l.schema(where+"[]", *s.Items, isAnswer)
	}
	if s.AdditionalProperties != nil {
		l.schema(where+"{}", *s.AdditionalProperties, isAnswer)
	}
}
