// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package layout_test

import (
	"slices"
	"testing"

	"github.com/hawserdb/hawser/internal/layout"
)

const id = "0b9e6f1c-52d4-4c1e-9a55-7d0c3f8e2a10"

func TestOf(t *testing.T) {
	t.Parallel()
	record, checkpoints := "server/threads/"+id, "langgraph/"+id
	for name, want := range map[string][]string{ // the root, followed by the result of RootsOf
		record:                           {record, checkpoints},
		checkpoints:                      {record, record},
		checkpoints + "/tools:1":         {record, record, checkpoints, checkpoints},
		"server/runs/" + id + "/r":       {record, record, checkpoints},
		"server/large/" + id + "/values": {record, record, checkpoints},
		"server/work/" + id:              {record, record, checkpoints},
		"server/due/threads/" + id:       {record, record, checkpoints},
		"claude/p/s":                     {"claude/p/s"},
		"claude/p/s/subagents/a":         {"claude/p/s", "claude/p/s"},
		"mastra/observations/thread:7":   {"mastra/threads/7", "mastra/threads/7"},
		"langgraph/7 /tools:1":           {"", "langgraph/7%20"},
		"langgraph/7":                    {""},
		checkpoints + "/a/b":             {""},
		"server/threads/7":               {""},
		"server/crons/" + id:             {""},
		"x/" + record:                    {""},
		"claude/tenant/p/s":              {""},
		"claude/tenant/p/s/subagents/a":  {""},
		"claude/p":                       {""},
		"mastra/observations/resource:7": {""},
	} {
		root := ""
		if thread, ok := layout.Of(name); ok {
			root = thread.Root()
		}
		if got := append([]string{root}, layout.RootsOf(name)...); !slices.Equal(got, want) {
			t.Errorf("%s has the roots %q, want %q", name, got, want)
		}
	}
}
