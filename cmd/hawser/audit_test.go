// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: one command shows who removed a version, from which address and as which instance. This
// works whichever node served the call, and also after the leader was killed. User text is escaped
// for the terminal, and the audit log contains no states.
func TestProcesses_Audit(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 3)
	for range 4 {
		f.Want(t, 0, "a state that is nobody's business", "state", "save", "crew/a")
	}
	f.Want(t, 0, "", "state", "remove", "crew/a", "2", "1") // this call returns only after all nodes have applied the removal
	f.Want(t, 0, "", "state", "pin", "crew/a", "3")
	killed := f.Leader(t)
	if err := errors.Join(f.Process(killed).Kill(), f.Start(killed)); err != nil {
		t.Fatal(err)
	}
	c := f.Dial(t, "cleaner\u202e")
	if err := c.Agent("crew/a").Delete(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.Want(t, 0, "", "cluster", "transfer")

	out := f.Want(t, 0, "", "audit", "--since", "1h", "--agent", "crew/a", "--version", "2", "-o", "json").Stdout
	var found []jsonview.AuditEntry
	for line := range strings.Lines(out) {
		var e jsonview.AuditEntry
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		found = append(found, e)
	}
	// The audit log lists a version removal twice if the client retried it after a lost response. A
	// retried agent delete is listed only once.
	last := len(found) - 1
	if last < 1 || found[0].Action != "remove versions" || found[0].Address != "127.0.0.1" || found[0].Instance == "" ||
		found[last].Action != "delete agent" || found[last].Address != "127.0.0.1" || found[last].Instance != "cleaner\u202e" || found[last-1].Action == "delete agent" {
		t.Errorf("who removed version 2: %s", out)
	}
	table := f.Want(t, 0, "", "audit").Stdout
	t.Log("\n" + table)
	for _, action := range []string{"remove versions", "pin version", "delete agent", "transfer leadership"} {
		if !strings.Contains(table, action) {
			t.Errorf("%q is not there", action)
		}
	}
	if strings.Contains(table+out, "\u202e") || strings.Contains(table+out, "nobody's business") {
		t.Error("there is text that should not be")
	}
	deadline := time.Now().Add(30 * time.Second)
	for { // a node records its start after a short delay
		history := f.Want(t, 0, "", "cluster", "history", "--since", "1h").Stdout
		if strings.Contains(history, "LEADER_ELECTED") && strings.Contains(history, "NODE_STARTED") {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the history has no election and no start: %s", history)
		}
	}
	markdown := f.Want(t, 0, "", "cluster", "history", "--since", "1h", "--markdown").Stdout
	if !strings.HasPrefix(markdown, "## What happened from ") || !strings.Contains(markdown, " became the leader") {
		t.Errorf("as Markdown: %s", markdown)
	}
	for line := range strings.Lines(f.Want(t, 0, "", "cluster", "history", "--since", "1h", "--until", "0s", "-o", "json").Stdout) {
		var m jsonview.Moment
		if err := json.Unmarshal([]byte(line), &m); err != nil || m.Kind == "" || m.Text == "" {
			t.Errorf("%q: %v", line, err)
		}
	}
	f.Want(t, 2, "", "cluster", "history", "--since", "1h", "--until", "2h")
	f.Want(t, 2, "", "audit", "--version", "2")
	if got := f.Want(t, 2, "", "audit", "--since", "yesterday"); !strings.Contains(got.Stderr, "T08:00:00Z") {
		t.Errorf("it does not say how a time is written: %s", got.Stderr)
	}

	f.Want(t, 0, "", "cluster", "audit", "--keep", "30d", "--reads")
	if got := f.Want(t, 0, "", "cluster", "audit").Stdout; !strings.Contains(got, "30d") {
		t.Errorf("settings: %s", got)
	}
	deadline = time.Now().Add(30 * time.Second)
	for !strings.Contains(f.Want(t, 0, "", "audit", "--agent", "crew/b").Stdout, "Restore") { // a node applies the setting after a short delay
		if time.Now().After(deadline) {
			t.Fatal("reads are not noted")
		}
		f.Want(t, 0, "x", "state", "save", "crew/b")
		if _, err := f.Dial(t, "reader").Agent("crew/b").Restore(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}
