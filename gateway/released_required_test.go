// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// requiredFile names the recording of the required parameters and keys of a release's HTTP API.
const requiredFile = "required.txt"

// Claim: the HTTP API requires no parameter, body or key that was optional or absent in the
// previous release.
func TestReleased_HTTPRequiresNothingNew(t *testing.T) {
	now := listRequired(readOpenAPI(t, description))
	if compat.Writing() {
		compat.WriteWire(t, requiredFile, now.lines())
		return
	}
	for _, added := range now.addedSince(previousRequirements(t)) {
		t.Errorf("%s is required, but the previous release did not require it; make it optional", added)
	}
}

// Claim: the comparison detects anything that has become required. Method: the test modifies
// openapi.json.
func TestReleased_HTTPFindsNewRequirements(t *testing.T) {
	was := previousRequirements(t)
	require := func(schema, key string) func(*httpLister) {
		return func(l *httpLister) {
			s := l.Components.Schemas[schema]
			s.Required = append(s.Required, key)
			l.Components.Schemas[schema] = s
		}
	}
	for want, change := range map[string]func(*httpLister){
		"PUT /v1/limits body: more":                    require("limitValuesInput", "more"),
		"POST /v1/fork/{name} body.from: namespace":    require("refInput", "namespace"),
		"POST /v1/renew body.reports[]: waiting":       require("report", "waiting"),
		"savePart: labels":                             require("savePart", "labels"),
		"PUT /v1/limits: query.namespace":              func(l *httpLister) { l.Paths["/v1/limits"]["put"].Parameters[0].Required = true },
		"POST /v1/transactions body.participants[]: x": require("participates", "x"),
		"GET /v1/limits: body": func(l *httpLister) {
			op := l.Paths["/v1/limits"]["get"]
			op.RequestBody = l.Paths["/v1/limits"]["put"].RequestBody
			l.Paths["/v1/limits"]["get"] = op
		},
	} {
		l := readOpenAPI(t, description)
		change(l)
		if added := listRequired(l).addedSince(was); !slices.Contains(added, want) {
			t.Errorf("found %q, want %q", added, want)
		}
	}
}

// requirements maps each route to its required parameters, and each object in a request body to its
// required keys.
type requirements map[string][]string

func listRequired(l *httpLister) requirements {
	all := requirements{}
	var walk func(where string, s httpSchema)
	walk = func(where string, s httpSchema) {
		if name, ok := strings.CutPrefix(s.Ref, "#/components/schemas/"); ok {
			s = l.Components.Schemas[name]
		}
		if s.Type == "object" {
			all[where] = s.Required
		}
		for name, field := range s.Properties {
			walk(where+"."+name, field)
		}
		if s.Items != nil {
			walk(where+"[]", *s.Items)
		}
		if s.AdditionalProperties != nil {
			walk(where+"{}", *s.AdditionalProperties)
		}
	}
	for path, methods := range l.Paths {
		for method, op := range methods {
			route := strings.ToUpper(method) + " " + path
			all[route] = nil
			for _, p := range op.Parameters {
				if p.Required {
					all[route] = append(all[route], p.In+"."+p.Name)
				}
			}
			if op.RequestBody.Required {
				all[route] = append(all[route], "body")
			}
			for _, body := range op.RequestBody.Content {
				walk(route+" body", body.Schema)
			}
		}
	}
	walk("savePart", l.Components.Schemas["savePart"])
	return all
}

// addedSince returns the requirements that are in r but not in the requirements of an earlier
// release. It considers only the routes and objects that exist in the earlier release.
func (r requirements) addedSince(was requirements) (added []string) {
	for where, before := range was {
		for _, name := range r[where] {
			if !slices.Contains(before, name) {
				added = append(added, where+": "+name)
			}
		}
	}
	slices.Sort(added)
	return added
}

// lines returns one line "WHERE: NAME NAME" for each route and object.
func (r requirements) lines() []string {
	var lines []string
	for where, names := range r {
		lines = append(lines, strings.TrimSpace(where+": "+strings.Join(slices.Sorted(slices.Values(names)), " ")))
	}
	return lines
}

// previousRequirements returns the requirements of the previous release.
func previousRequirements(t *testing.T) requirements {
	t.Helper()
	r := requirements{}
	for line := range strings.Lines(string(compat.ReadWire(t, requiredFile))) {
		where, names, _ := strings.Cut(line, ":")
		r[where] = strings.Fields(names)
	}
	return r
}
