// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"
)

// Claim: the report shows the true median of an odd and of an even number of rounds.
func TestReport_ShowsMedian(t *testing.T) {
	for _, figures := range [][]float64{{30}, {40, 20}, {90, 10, 30}, {90, 20, 10, 40}} {
		r := report{FloorMs: figures}
		for _, n := range figures {
			r.Results = append(r.Results, result{System: "etcd", Work: "leader-killed", GapMs: n})
			r.Results = append(r.Results, result{
				System: "etcd", Work: "save-1", PerSecond: n, P50: 2 * n, P99: 3 * n,
				NodesCPU: 4 * n, ClientCPU: 5 * n, Written: 6000 * n,
			})
		}
		got := r.table()
		for _, want := range []string{
			"| etcd | 30 ms |",
			"| etcd | 30 |",
			"| 60 ms | 90 ms | 120 + 150 µs | 180 KB |",
			"take 30.00 ms",
		} {
			if !strings.Contains(got, want) {
				t.Errorf("rounds %v: got\n%swant it to contain %q", figures, got, want)
			}
		}
	}
}
