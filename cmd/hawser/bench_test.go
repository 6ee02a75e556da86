// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/benchcmd"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: "bench large" works with every size that it accepts, even below 4 KiB.
func TestBench_LargeOfOneByte(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	out := f.Want(t, cmdutil.ExitOK, "", "bench", "large", "--large-size", "1", "--clients", "1", "--duration", "10ms", "-o", "json").Stdout
	if r := cmdtest.Decode[benchcmd.LargeResult](t, out); r.LargeSaves == 0 || r.Errors != 0 {
		t.Errorf("%+v", r)
	}
}

// Claim: the agent and lease benchmarks report the CPU usage of each node, and which node was the
// leader.
func TestBench_ReportsCPUUsage(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 3)
	for _, args := range [][]string{
		{"bench", "agents", "--agents", "50", "--clients", "2", "--ttl", "1m", "--duration", "2s", "-o", "json"},
		{"bench", "leases", "--leases", "50", "--ttl", "1m", "--duration", "2s", "-o", "json"},
	} {
		got := cmdtest.Decode[struct {
			Nodes []benchcmd.NodeCores `json:"nodes"`
		}](t, f.Want(t, cmdutil.ExitOK, "", args...).Stdout)
		leaders := 0
		for _, n := range got.Nodes {
			if n.Leader {
				leaders++
			}
			if n.Cores == nil || *n.Cores < 0 || *n.Cores > 64 {
				t.Errorf("%s %s: %+v", args[0], args[1], n)
			}
		}
		if len(got.Nodes) != 3 || leaders != 1 {
			t.Errorf("%s %s: %d nodes, %d lead", args[0], args[1], len(got.Nodes), leaders)
		}
	}
}

// Claim: "bench trace" works in a namespace whose new agents do not start at version 1.
func TestBench_TraceInAnAgedNamespace(t *testing.T) {
	t.Parallel()
	aged.Choose(t, true)
	cmdtest.StartCluster(t, 1).Want(t, cmdutil.ExitOK, "", "bench", "trace", "--agents", "1", "--steps", "3")
}
