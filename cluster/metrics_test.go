// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Each of the node's own metrics appears in the reference with its help text.
func TestMetrics_AreDocumented(t *testing.T) {
	guide, err := os.ReadFile("../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string]string{}
	for _, n := range append(slices.Clone(gauges), counters...) {
		rows[n.name] = n.help
	}
	for _, v := range memberValues {
		rows[v.name+"{member}"] = v.help
	}
	for _, v := range alertValues {
		rows[v.name+"{name}"] = v.help
	}
	for _, v := range queueValues {
		rows[v.name+"{queue,topic}"] = v.help
	}
	rows[cleanupName+"{name}"] = cleanupHelp
	rows[limitName+"{name}"] = limitHelp
	rows[writeSecondsName+"{stage}"] = writeSecondsHelp
	for name, help := range rows {
		if row := "| `" + name + "` | " + help + " |"; !strings.Contains(string(guide), row) {
			t.Errorf("docs/reference/metrics.md lacks the row %s", row)
		}
	}
}

func TestSnakeCase(t *testing.T) {
	for name, want := range map[string]string{
		"hawser_raft_rpc_appendEntries_storeLogs": "hawser_raft_rpc_append_entries_store_logs",
		"hawser_raft_net_getRPCType":              "hawser_raft_net_get_rpc_type",
		"go_memstats_alloc_bytes_total":           "go_memstats_alloc_bytes_total",
		"peer_ID":                                 "peer_id",
	} {
		if got := snakeCase(name); got != want {
			t.Errorf("%s becomes %s, want %s", name, got, want)
		}
	}
}
