// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: "cluster test" passes if gRPC and HTTP reach one cluster, fails if they do not, and leaves
// no agent in either case.
func TestClusterTest(t *testing.T) {
	t.Parallel()
	f, other := cmdtest.StartCluster(t, 1), cmdtest.StartCluster(t, 1)
	url := "http://" + f.Nodes()[0].HTTP
	f.Want(t, cmdutil.ExitOK, "", "cluster", "test")
	if got := f.Want(t, cmdutil.ExitOK, "", "cluster", "test", "--url", url, "--namespace", "checks"); !strings.Contains(got.Stdout, url) {
		t.Errorf("stdout %q does not name the URL", got.Stdout)
	}
	if got := f.Want(t, 1, "", "cluster", "test", "--url", "http://"+other.Nodes()[0].HTTP); !strings.Contains(got.Stderr, "404") {
		t.Errorf("stderr %q does not have the HTTP status", got.Stderr)
	}
	f.Want(t, cmdutil.ExitUsage, "", "cluster", "test", "--url", f.Nodes()[0].HTTP)
	for _, cluster := range []*cmdtest.Cluster{f, other} {
		if got := cluster.Want(t, cmdutil.ExitOK, "", "agent", "list", "--all-namespaces"); strings.Contains(got.Stdout, "hawser-test") {
			t.Errorf("an agent is left:\n%s", got.Stdout)
		}
	}
}

// Claim: "cluster members --without" fails only for a member, and prints the command that removes it.
func TestClusterMembers_Without(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	member := cmdtest.Decode[[]jsonview.Member](t, f.Want(t, cmdutil.ExitOK, "", "cluster", "members", "--without", "n4,n5", "-o", "json").Stdout)[0]
	for _, node := range []string{member.Name, member.ID} {
		got := f.Want(t, 1, "", "cluster", "members", "--without", "n4, "+node)
		if !strings.Contains(got.Stderr, "hawser cluster remove "+member.ID) {
			t.Errorf("--without %s: stderr %q", node, got.Stderr)
		}
	}
}
