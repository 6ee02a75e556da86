// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/doctorcmd"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: the doctor reports partly undone commits as one finding, until they are acknowledged or wholly
// undone. Rollbacks and repeats name the blocked ids and a command that permits them, which is audited.
func TestTxnUndone_Commands(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	c, ctx := hawsertest.StartCluster(t, 1), t.Context()
	run := func(line string, succeeds bool, wants ...string) string {
		t.Helper()
		got := command(t, nil, append(strings.Fields(line), "--endpoints", c.Endpoint(0))...)
		if (got.Code == cmdutil.ExitOK) != succeeds {
			t.Fatalf("%s: %+v, want success: %t", line, got, succeeds)
		}
		for _, want := range wants {
			if !strings.Contains(got.Stdout+got.Stderr, want) {
				t.Errorf("%s: %+v, want %q", line, got, want)
			}
		}
		return got.Stdout
	}
	wantFindings := func(want int) {
		t.Helper()
		report := command(t, nil, "doctor", "-o", "json", "--patience", "30s", "--endpoints", c.Endpoint(0)).Stdout
		found := slices.DeleteFunc(cmdtest.Decode[doctorcmd.ReportView](t, report).Findings, func(f doctorcmd.Finding) bool { return f.Name != "txn-partly-undone" })
		if len(found) != want {
			t.Errorf("the doctor reports %+v, want %d findings", found, want)
		}
	}
	for _, name := range []string{"crew/alice", "crew/bob"} {
		_, err := c.Client().Agent(name).Save(ctx, []byte("0"))
		cmdtest.NoError(t, err)
		t.Cleanup(participateAs(t, c.Client().Agent(name), "paid", func(hawser.TxnID, hawser.TxnState) error { return nil }))
	}
	pay := func(id string) error {
		_, err := c.Client().Transact(ctx, client.Txn{ID: id, Once: true, Timeout: time.Minute, Participants: []client.TxnTask{{Agent: "crew/alice"}, {Agent: "crew/bob"}}})
		return err
	}
	run("cut create friday --prefix crew", true)
	for _, id := range []string{"fee-1", "fee-2", "fee-3"} {
		cmdtest.NoError(t, pay(id))
	}
	run("txn permit fee-1", false, "no rollback has undone")
	run("txn acknowledge fee-1", false, "needs no acknowledgement")
	run("txn permit unknown", false, "no such transaction")
	run("txn permit", false, "exactly one")
	run("txn permit fee-1 --all", false, "exactly one")
	run("txn permit --rollback 1", false, "no commit is undone")

	run("state rollback crew/alice 1", true, "but not for crew/bob", "fee-1, fee-2, fee-3", "hawser txn permit --rollback")
	wantFindings(1)
	run("txn acknowledge fee-1 --reason refunded", true, "fee-1 is acknowledged")
	wantFindings(1)
	run("txn acknowledge --all", true, "fee-2", "fee-3")
	wantFindings(0)
	run("txn list --undone", true, "partly, acknowledged")
	run("state rollback crew/bob 3", true, "hawser txn permit fee-3")
	run("txn permit --all", false, `still in effect for "crew/bob"`, "fee-3 is permitted", "2 of 3")

	run("cut rollback friday --dry-run", true, "fee-1, fee-2 cannot", "hawser txn permit TXN")
	report := run("cut rollback friday", true)
	wantFindings(0)
	if err := pay("fee-1"); !strings.Contains(fmt.Sprint(err), "hawser txn permit fee-1") {
		t.Errorf("a repeat: %v, want the command", err)
	}
	run(regexp.MustCompile(`txn permit --rollback \d+`).FindString(report)+" --reason replay", true, "fee-1 is permitted", "fee-2 is permitted", "such work of crew/alice")
	run("txn permit fee-1", true, "fee-1 is permitted")
	run("audit", true, "permit transaction", "fee-2: replay", "fee-1: refunded")
}
