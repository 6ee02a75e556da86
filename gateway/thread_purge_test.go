// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a program can purge the agents of a conversation one by one, and each answer reports the rest.
func TestPurge_ReportsRemainingAgents(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		save := func(name string, headers ...string) {
			a.call("PUT", "/v1/state/"+name, "{}", headers...).want(t, 201, "")
		}
		purge := func(name string) (count, agents string) {
			h := a.call("DELETE", "/v1/state/"+name+"?purge=true", "").want(t, 204, "").Header
			return h.Get("Hawser-Remaining"), h.Get("Hawser-Remaining-Agents")
		}
		const id = "00000000-0000-4000-8000-000000000001"
		graph, lines := "Content-Type: "+layout.CheckpointType, "Content-Type: "+layout.LinesType
		for _, name := range []string{"server/threads/" + id, "server/work/" + id, "plain"} {
			save(name)
		}
		for _, name := range []string{"chat", "chat/a", "chat/b%2C%C3%B6"} {
			save(name, graph)
		}
		save("app/runs/1", "Hawser-Label: workflow=order")
		save("mastra/threads/1", lines)
		save("mastra/index/messages/m", lines)
		for _, step := range []struct{ name, count, agents string }{
			{"server/work/" + id, "1", "server/threads/" + id},
			{"server/threads/" + id, "", ""},
			{"chat/a", "2", "chat,chat/b%2C%C3%B6"},
			{"chat", "", ""},
			{"plain", "", ""},
			{"app/runs/1", "unknown", ""},
			{"mastra/threads/1", "unknown", ""},
		} {
			if count, agents := purge(step.name); count != step.count || agents != step.agents {
				t.Errorf("the purge of %s reports %q and %q, want %q and %q", step.name, count, agents, step.count, step.agents)
			}
		}

		for _, name := range []string{"app/p/s", "app/p/s/subagents/a", "app/p/s/subagents/b", "app/p/s/notes"} {
			save(name, lines)
		}
		for _, step := range []struct{ name, parts string }{{"app/p/s/subagents/a", ""}, {"app/p/s", "1"}, {"app/p/s/subagents/b", ""}} {
			h := a.call("DELETE", "/v1/state/"+step.name+"?purge=true", "").want(t, 204, "").Header
			if parts := h.Get("Hawser-Remaining-Parts"); parts != step.parts {
				t.Errorf("the purge of %s reports %q parts, want %q", step.name, parts, step.parts)
			}
		}

		save("long", graph)
		save("long/first", graph)
		for i := range 8 {
			save(fmt.Sprintf("long/%0400d", i), graph)
		}
		if count, agents := purge("long/first"); count != "9" || strings.Count(agents, ",") != 5 {
			t.Errorf("a purge of a large thread reports %q and %q, want 9 and the first 6 names", count, agents)
		}
	})
}
