// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package devcmd

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
)

// Claim: the command that "hawser dev" suggests works in a shell, regardless of how hawser was
// started.
func TestSelfCommand(t *testing.T) {
	for _, test := range []struct {
		self string
		err  error
		want string
	}{
		{"/somewhere/else/hawser", nil, "/somewhere/else/hawser"},
		{filepath.FromSlash("/tmp/go-build123/b001/exe/hawser"), nil, "go run ./cmd/hawser"},
		{"", errors.New("unknown"), "hawser-as-called"},
	} {
		if got := selfCommand("hawser-as-called", func() (string, error) { return test.self, test.err }); got != test.want {
			t.Errorf("%q: %q, want %q", test.self, got, test.want)
		}
	}
}

// Claim: the nodes of a local cluster do not inherit Hawser's variables from their parent.
func TestNodeEnvironment(t *testing.T) {
	got := nodeEnvironment([]string{"PATH=/bin", "HAWSER_JOIN=x", "HAWSER_ENDPOINTS=y", "HOME=/"})
	if strings.Join(got, " ") != "PATH=/bin HOME=/" {
		t.Errorf("%q", got)
	}
}
