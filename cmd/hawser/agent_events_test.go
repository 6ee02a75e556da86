// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client/agent"
)

// Claim: an agent can be quarantined and released manually, each with a reason, and its events list
// both.
func TestProcesses_Quarantine(t *testing.T) {
	t.Parallel()
	f := startCluster(t, 1)
	f.inProcess = true
	if out := f.want(t, 0, "", "agent", "events", "a", "-o", "json").stdout; strings.TrimSpace(out) != "[]" {
		t.Errorf("events of one that nothing was decided about: %s", out)
	}
	f.want(t, 2, "", "agent", "quarantine", "a")
	f.want(t, 1, "", "agent", "release", "a", "--reason", "it is not in there")
	if told := f.want(t, 0, "", "agent", "quarantine", "a", "--reason", "spends too much").stderr; !strings.Contains(told, `"a" is in quarantine`) {
		t.Errorf("quarantine says %q", told)
	}
	f.want(t, 0, "", "agent", "release", "a", "--reason", "fixed")
	f.want(t, 2, "", "agent", "events", "a", "--limit", "0")
	if out := f.want(t, 0, "", "agent", "events", "a").stdout; !strings.Contains(out, "quarantine") || !strings.Contains(out, "spends too much") {
		t.Errorf("events: %s", out)
	}
	events := decode[[]agent.Record](t, f.want(t, 0, "", "agent", "events", "a", "-o", "json").stdout)
	if len(events) != 2 || events[0].Quarantined || events[0].Last.Action != "release" || !events[1].Quarantined || events[1].Last.By == "" {
		t.Errorf("events: %+v", events)
	}
}
