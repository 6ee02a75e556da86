// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package folder

import (
	"errors"
	"testing"

	"github.com/hawserdb/hawser"
)

// Claim: file:PATH is literal, file:/// is percent-decoded, and a URL without a local path is
// rejected.
func TestPath(t *testing.T) {
	t.Setenv("HOME", "/home/a")
	for url, want := range map[string]string{
		"file:agents.hawser":        "/base/agents.hawser",
		"FILE:../my ágents/":        "/my ágents",
		" \"file:a, b #2?\"\r\n":    "/base/a, b #2?",
		"file:/abs/100%25":          "/abs/100%25",
		"file:///abs/a%20%C3%A9":    "/abs/a é",
		"file:///abs/100% done":     "/abs/100% done",
		"file://localhost/abs":      "/abs",
		"file:~/agents":             "/home/a/agents",
		"file:~agents":              "/base/~agents",
		"file:2026-agents":          "/base/2026-agents",
		"file:":                     "",
		"file://":                   "",
		"file://agents.hawser":      "",
		"file://host/agents":        "",
		"file:///abs/trailing%20":   "",
		"file:7480":                 "",
		"file:7480,other:7480":      "",
		"http://file:agents.hawser": "",
	} {
		got, err := Path(url, "/base")
		if got != want || errors.Is(err, hawser.ErrInvalid) != (want == "") {
			t.Errorf("Path(%q) = %q, %v; want %q", url, got, err, want)
		}
	}
}
