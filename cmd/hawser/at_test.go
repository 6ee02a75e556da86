// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdtest"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/snapshot"
)

// Claim: a prefix, a namespace or an agent is restored to a point in time, from an archive or from
// the cluster. An agent that had no version at that time is unchanged.
func TestAt_RestoresPointInTime(t *testing.T) {
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	run := func(code int, args ...string) result {
		t.Helper()
		got := command(t, map[string]string{"HAWSER_ENDPOINTS": c.Endpoint(0)}, args...)
		if got.code != code {
			t.Fatalf("%v: code %d, want %d\n%s%s", args, got.code, code, got.stdout, got.stderr)
		}
		return got
	}
	holds := func(agent, want string) {
		t.Helper()
		cp, err := c.Client().Agent(agent).Restore(t.Context())
		if string(cp.State) != want || (err == nil) != (want != "") {
			t.Errorf("%s has %q, want %q; %v", agent, cp.State, want, err)
		}
	}
	file := cmdtest.ArchiveFile(t, cmdtest.Crew...) // one version per minute
	first := time.Unix(1_700_000_000, 0)
	at := func(d time.Duration) string { return cmdutil.FormatTime(first.Add(d)) }
	run(cmdutil.ExitNotFound, "snapshot", "restore", file, "--agent", "crew/planner", "--at", at(-time.Second))
	run(cmdutil.ExitUsage, "snapshot", "restore", file, "--agent", "crew/planner", "--at", at(0), "--version", "1")
	if got := run(cmdutil.ExitOK, "snapshot", "restore", file, "--prefix", "crew", "--at", at(-time.Second)); !strings.Contains(got.stderr, "2 agents of the archive had no version then") {
		t.Error(got.stderr)
	}
	holds("crew/planner", "")
	run(cmdutil.ExitOK, "snapshot", "restore", file, "--prefix", "crew", "--at", at(59*time.Second))
	holds("crew/planner", "plan one")
	holds("crew/writer", "a draft")
	holds("researcher-7", "")
	run(cmdutil.ExitOK, "snapshot", "restore", file, "--at", at(time.Minute)) // the whole namespace
	holds("crew/planner", "plan two")
	holds("researcher-7", "more notes")

	gone := &snapshot.Agent{ID: hawser.AgentID{Namespace: "default", Name: "crew/gone"}, Head: 3, Created: 1}
	later := cmdtest.ArchiveOf(t, append([][]byte{snapshot.AppendItem(nil, gone)}, cmdtest.Items(cmdtest.Crew[1])...))
	if got := run(cmdutil.ExitOK, "snapshot", "restore", later, "--prefix", "crew", "--at", at(0)); !strings.Contains(got.stderr, "not restored: default/crew/gone; try") {
		t.Error(got.stderr)
	}
	if got := run(cmdutil.ExitFailure, "snapshot", "restore", file); !strings.Contains(got.stderr, "--prefix") {
		t.Error(got.stderr)
	}

	agent := c.Client().Agent("own")
	var versions []hawser.Version
	for i := range 3 {
		v, err := agent.Save(t.Context(), fmt.Append(nil, "state ", i), client.Overwrite())
		if err != nil {
			t.Fatal(err)
		}
		versions = append(versions, v)
	}
	run(cmdutil.ExitOK, "state", "rollback", "own", "--at", versions[1].CreatedAt.Format(time.RFC3339Nano))
	holds("own", "state 1")
	if got := run(cmdutil.ExitNotFound, "state", "rollback", "own", "--at", cmdutil.FormatTime(first)); !strings.Contains(got.stderr, "the oldest that is kept is 1") {
		t.Error(got.stderr)
	}
	run(cmdutil.ExitUsage, "state", "rollback", "own")
	run(cmdutil.ExitUsage, "state", "rollback", "own", "1", "--at", "00:00")
}
