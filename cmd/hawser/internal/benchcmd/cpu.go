// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package benchcmd

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/loadgen"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
)

// NodeCores is the CPU usage of a node's process during a measurement.
type NodeCores struct {
	Node   string `json:"node"`
	Leader bool   `json:"leader"` // whether the node was the leader at the end of the measurement
	// Cores is the average number of busy cores, or nil if the node's metrics are unreachable.
	Cores *float64 `json:"cores"`
}

// metricsTimeout limits a request for the metrics of one node.
const metricsTimeout = 2 * time.Second

// coresDuring returns the CPU usage of each node while the callback runs. If ctx is canceled, the
// callback should return early, and the result is still valid.
func coresDuring(ctx context.Context, conn *client.Client, during func()) ([]NodeCores, error) {
	s, err := conn.Cluster().Status(ctx)
	if err != nil {
		return nil, err
	}
	begin, before := time.Now(), cpuSeconds(ctx, s.Members)
	during()
	ctx = context.WithoutCancel(ctx)
	if s, err = conn.Cluster().Status(ctx); err != nil {
		return nil, err
	}
	elapsed, after := time.Since(begin).Seconds(), cpuSeconds(ctx, s.Members)
	var nodes []NodeCores
	for _, m := range s.Members {
		n := NodeCores{Node: m.Name, Leader: m.ID == s.Leader}
		first, hasFirst := before[m.ID]
		if last, hasLast := after[m.ID]; hasFirst && hasLast && last >= first {
			n.Cores = new(loadgen.Round((last - first) / elapsed))
		}
		nodes = append(nodes, n)
	}
	slices.SortFunc(nodes, func(a, b NodeCores) int { return cmp.Compare(a.Node, b.Node) })
	return nodes, nil
}

// cpuSeconds returns the CPU time of each member's process, by member ID. It omits members
// whose metrics it cannot read.
func cpuSeconds(ctx context.Context, members []client.Member) map[string]float64 {
	used := map[string]float64{}
	for _, m := range members {
		if seconds, err := localcluster.Metric(ctx, &http.Client{Timeout: metricsTimeout}, m.HTTPAddress, "process_cpu_seconds_total"); err == nil {
			used[m.ID] = seconds
		}
	}
	return used
}

// coresText formats nodes like "n1 (leader) 0.14, n2 0.05, n3 unknown".
func coresText(nodes []NodeCores) string {
	texts := make([]string, len(nodes))
	for i, n := range nodes {
		texts[i] = cmdutil.Escape(n.Node)
		if n.Leader {
			texts[i] += " (leader)"
		}
		if n.Cores == nil {
			texts[i] += " unknown"
		} else {
			texts[i] += fmt.Sprintf(" %.2f", *n.Cores)
		}
	}
	return strings.Join(texts, ", ")
}
