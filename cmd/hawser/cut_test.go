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

// Claim: the cut commands cover the life cycle of a cut, with the documented exit codes.
func TestProcesses_Cuts(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.InProcess = commandReading
	f.Want(t, 0, "plan 1", "state", "save", "crew/planner")
	f.Want(t, 0, "draft 1", "state", "save", "crew/writer")

	cut := cmdtest.Decode[jsonview.Cut](t, f.Want(t, 0, "", "cut", "create", "friday", "--prefix", "crew", "--label", "before", "-o", "json").Stdout)
	if cut.Size != 2 || len(cut.Agents) != 2 || cut.Prefix == nil || *cut.Prefix != "crew" || cut.Label != "before" {
		t.Errorf("create: %+v", cut)
	}
	if again := f.Want(t, 0, "", "cut", "create", "friday", "--prefix", "crew", "--label", "before"); !strings.Contains(again.Stderr, "already exists") {
		t.Errorf("created again: %+v", again)
	}
	f.Want(t, 1, "", "cut", "create", "friday", "crew/planner")
	f.Want(t, 3, "", "cut", "create", "x", "crew/planner", "nobody")
	f.Want(t, 2, "", "cut", "create", "x")
	f.Want(t, 2, "", "cut", "create", "x", "crew/planner", "--prefix", "crew")
	f.Want(t, 0, "", "cut", "create", "by-name", "crew/planner")
	if out := f.Want(t, 0, "", "cut", "list").Stdout; !strings.Contains(out, "prefix crew") || !strings.Contains(out, "agents by name") {
		t.Errorf("list: %s", out)
	}

	f.Want(t, 0, "draft 2", "state", "save", "crew/writer")
	plan := cmdtest.Decode[cmdutil.RollbackView](t, f.Want(t, 0, "", "cut", "rollback", "friday", "--dry-run", "-o", "json").Stdout)
	if !plan.DryRun || len(plan.Agents) != 2 || plan.Agents[1].Head != 2 || plan.Agents[1].Made != 0 {
		t.Errorf("dry run: %+v", plan)
	}
	if out := f.Want(t, 0, "", "cut", "rollback", "friday", "--reason", "loops").Stdout; !strings.Contains(out, "2 agents of 2 rolled back to friday") {
		t.Errorf("rollback: %s", out)
	}
	if out := f.Want(t, 0, "", "state", "restore", "crew/writer").Stdout; out != "draft 1" {
		t.Errorf("after the rollback: %q", out)
	}
	if out := f.Want(t, 0, "", "cut", "show", "friday").Stdout; !strings.Contains(out, ": loops") {
		t.Errorf("show: %s", out)
	}
	f.Want(t, 0, "", "agent", "delete", "crew/planner")
	if refused := f.Want(t, 1, "", "cut", "rollback", "friday"); !strings.Contains(refused.Stderr, `"crew/planner"`) || !strings.Contains(refused.Stderr, "--leave-out") {
		t.Errorf("refused: %+v", refused)
	}
	if out := f.Want(t, 0, "", "cut", "rollback", "friday", "--leave-out").Stdout; !strings.Contains(out, "1 agent of 2") {
		t.Errorf("leave out: %s", out)
	}
	f.Want(t, 2, "", "cut", "rollback", "friday", "--request-id", "nonsense")
	f.Want(t, 3, "", "cut", "rollback", "monday")
	f.Want(t, 0, "", "cut", "delete", "friday")
	f.Want(t, 3, "", "cut", "delete", "friday")
}
