// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// requiredFile returns the path of the recording that lists the required parameters and keys of a
// release's HTTP API. The recording is derived from the release's openapi.json.
func requiredFile(commit string) string {
	return filepath.Join("testdata", "required", commit+".txt")
}

// Claim: the current HTTP API requires no parameter, body or key that was optional or absent in a
// release.
func TestReleased_HTTPRequiresNothingNew(t *testing.T) {
	now := listRequired(readOpenAPI(t, description))
	if compat.Writing() {
		if err := os.WriteFile(requiredFile(compat.Recording()), now.text(), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	for commit, was := range releasedRequirements(t) {
		for _, added := range now.addedSince(was) {
			t.Errorf("%s is required, but commit %s did not require it; make it optional", added, commit)
		}
	}
}

// Claim: the comparison with each release detects anything that has become required. Method: the
// test modifies openapi.json.
func TestReleased_HTTPFindsNewRequirements(t *testing.T) {
	if compat.Writing() {
		return // skip while this run records a release's API, because the recorded files are incomplete
	}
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
		for commit, was := range releasedRequirements(t) {
			if added := listRequired(l).addedSince(was); !slices.Contains(added, want) {
				t.Errorf("commit %s: found %q, want %q", commit, added, want)
			}
		}
	}
	// Check a known case: release 0.2.0 required a JSON key that release 0.1.0 did not have.
	releases := releasedRequirements(t)
	if added := releases["8fa9f673"].addedSince(releases["bc06c10a"]); !slices.Equal(added, []string{"PUT /v1/limits body: saves"}) {
		t.Errorf("from 0.1.0 to 0.2.0: found %q", added)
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
			// The openapi.json of release 0.1.0 does not state whether a body is required, so treat
			// a missing value as required.
			if body := op.RequestBody; body.Content != nil && (body.Required == nil || *body.Required) {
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

// text returns one line "WHERE: NAME NAME" for each route and object.
func (r requirements) text() []byte {
	var text bytes.Buffer
	for _, where := range slices.Sorted(maps.Keys(r)) {
		text.WriteString(strings.TrimSpace(where+": "+strings.Join(slices.Sorted(slices.Values(r[where])), " ")) + "\n")
	}
	return text.Bytes()
}

// releasedRequirements returns the requirements of every release with an HTTP API, by commit.
func releasedRequirements(t *testing.T) map[string]requirements {
	t.Helper()
	releases := map[string]requirements{}
	for _, file := range compat.Files(t, "http.txt") {
		r := requirements{}
		for line := range strings.Lines(string(compat.Read(t, requiredFile(compat.Commit(file))))) {
			where, names, _ := strings.Cut(line, ":")
			r[where] = strings.Fields(names)
		}
		releases[compat.Commit(file)] = r
	}
	return releases
}
