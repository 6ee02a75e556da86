// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package devcmd

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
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

// Claim: dev waits for the newest feature level and for all addresses, unless the cluster has a
// member that dev does not start.
func TestCheckServing(t *testing.T) {
	nodes := []localcluster.Node{{Name: "n1"}, {Name: "n2"}}
	known := client.Member{Name: "n2", ClientAddress: "127.0.0.1:7430"}
	for _, test := range []struct {
		level  uint32
		member client.Member
		want   bool
	}{
		{fsm.MaxLevel, known, true},
		{fsm.MaxLevel - 1, known, false},
		{fsm.MaxLevel, client.Member{Name: "n2"}, false},
		{fsm.MaxLevel - 1, client.Member{Name: "added"}, true},
	} {
		err := checkServing(client.Status{FeatureLevel: test.level, Members: []client.Member{test.member}}, nodes)
		if (err == nil) != test.want {
			t.Errorf("%+v: %v", test, err)
		}
	}
}
