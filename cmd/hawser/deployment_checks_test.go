// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// Claim: "cluster test" passes if gRPC and HTTP reach one cluster, fails if they do not, and leaves
// no agent in either case.
func TestClusterTest(t *testing.T) {
	t.Parallel()
	f, other := startCluster(t, 1), startCluster(t, 1)
	url := "http://" + f.Nodes()[0].HTTP
	f.want(t, cmdutil.ExitOK, "", "cluster", "test")
	if got := f.want(t, cmdutil.ExitOK, "", "cluster", "test", "--url", url, "--namespace", "checks"); !strings.Contains(got.stdout, url) {
		t.Errorf("stdout %q does not name the URL", got.stdout)
	}
	if got := f.want(t, 1, "", "cluster", "test", "--url", "http://"+other.Nodes()[0].HTTP); !strings.Contains(got.stderr, "404") {
		t.Errorf("stderr %q does not have the HTTP status", got.stderr)
	}
	f.want(t, cmdutil.ExitUsage, "", "cluster", "test", "--url", f.Nodes()[0].HTTP)
	for _, cluster := range []*testCluster{f, other} {
		if got := cluster.want(t, cmdutil.ExitOK, "", "agent", "list", "--all-namespaces"); strings.Contains(got.stdout, "hawser-test") {
			t.Errorf("an agent is left:\n%s", got.stdout)
		}
	}
}

// Claim: "cluster members --without" fails only for a member, and prints the command that removes it.
func TestClusterMembers_Without(t *testing.T) {
	t.Parallel()
	f := startCluster(t, 1)
	member := decode[[]jsonview.Member](t, f.want(t, cmdutil.ExitOK, "", "cluster", "members", "--without", "n4,n5", "-o", "json").stdout)[0]
	for _, node := range []string{member.Name, member.ID} {
		got := f.want(t, 1, "", "cluster", "members", "--without", "n4, "+node)
		if !strings.Contains(got.stderr, "hawser cluster remove "+member.ID) {
			t.Errorf("--without %s: stderr %q", node, got.stderr)
		}
	}
}
