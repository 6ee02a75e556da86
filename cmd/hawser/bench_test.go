// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/loadgen"
)

// Claim: the keys of the result have their documented meaning: operations per second of measured
// time, and the total of errors.
func TestSummarise(t *testing.T) {
	var calls loadgen.Tally
	for range 10 {
		calls.Add(2 * time.Millisecond)
	}
	for range 3 {
		calls.Fail(errors.New("refused"))
	}
	got := summarise(benchPlan{clients: 2, agents: 4, size: 8}, &calls, 5*time.Second)
	want := benchResult{Clients: 2, Agents: 4, Size: 8, DurationS: 5, Ops: 10, OpsS: 2, Times: loadgen.Times{P50: 2, P99: 2, Max: 2}, P95: 2, Errors: 3}
	if got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

// Claim: "bench large" works with every size that it accepts, even below 4 KiB.
func TestBench_LargeOfOneByte(t *testing.T) {
	t.Parallel()
	f := startFleet(t, 1)
	out := f.want(t, codeOK, "", "bench", "large", "--large-size", "1", "--clients", "1", "--duration", "10ms", "-o", "json").stdout
	if r := decode[largeResult](t, out); r.LargeSaves == 0 || r.Errors != 0 {
		t.Errorf("%+v", r)
	}
}

// Claim: the agent and lease benchmarks report the CPU usage of each node, and which node was the
// leader.
func TestBench_TellsCores(t *testing.T) {
	t.Parallel()
	f := startFleet(t, 3)
	for _, args := range [][]string{
		{"bench", "agents", "--agents", "50", "--clients", "2", "--ttl", "1m", "--duration", "2s", "-o", "json"},
		{"bench", "leases", "--leases", "50", "--ttl", "1m", "--duration", "2s", "-o", "json"},
	} {
		got := decode[struct {
			Nodes []nodeCores `json:"nodes"`
		}](t, f.want(t, codeOK, "", args...).stdout)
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

func TestCoresText(t *testing.T) {
	one := 0.137
	if text := coresText([]nodeCores{{Node: "n1", Leader: true, Cores: &one}, {Node: "n2"}}); text != "n1 (leader) 0.14, n2 not known" {
		t.Errorf("printed as %q", text)
	}
}
