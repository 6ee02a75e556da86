// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: the commands show why a served agent's step fails, roll the idle agent back without --force, and
// explain its versions.
func TestProcesses_ServedAgent(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.InProcess = commandReading
	wantText := func(want string, args ...string) {
		t.Helper()
		if got := f.Want(t, 0, "", args...).Stdout; !strings.Contains(got, want) {
			t.Errorf("%q printed %q, want %q", args, got, want)
		}
	}
	f.Want(t, 0, "1", "state", "save", "claim/1", "--tag", "phase=open", "--label", "hawser.wake=0", "--label", "hawser.unfinished=none", "--label", "hawser.retries=1")
	table := f.Want(t, 0, "", "state", "versions", "claim/1").Stdout
	if !strings.Contains(table, `"phase=open"  saved during a step`) || strings.Contains(table, "hawser.") {
		t.Errorf("got the versions %q, want the tag, a note and no label of the runner", table)
	}

	due, err := f.Dial(t, "worker").ClaimDue(t.Context(), client.DueRequest{Prefix: "claim", Serve: true, Max: 1, TTL: time.Hour, Wait: time.Minute})
	if err != nil || len(due) != 1 {
		t.Fatalf("claimed %v, %v; want one agent", due, err)
	}
	if err := due[0].ReportStepError(t.Context(), errors.New("the account is frozen")); err != nil {
		t.Fatal(err)
	}
	f.Want(t, cmdutil.ExitConflict, "", "state", "rollback", "claim/1", "1")
	if err := due[0].Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	wantText("the account is frozen", "agent", "show", "claim/1")
	wantText("the account is frozen", "agent", "show", "claim/1", "-o", "json")
	wantText("the account is frozen", "agent", "health")

	f.Want(t, 0, "", "state", "rollback", "claim/1", "1", "--dry-run")
	f.Want(t, 0, "", "state", "rollback", "claim/1", "1")
	wantText("rollback to version 1", "state", "versions", "claim/1")
	f.Want(t, 0, "", "cut", "create", "now", "claim/1")
	f.Want(t, 0, "", "cut", "rollback", "now")
	wantText("rollback to a cut; state unchanged", "state", "versions", "claim/1")
}
