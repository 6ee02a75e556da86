// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: a namespace cannot exceed its version limit, even under a new leader, and other namespaces
// are unaffected. The error names the limit. Saves succeed again once the limit is removed.
func TestProcesses_Limits(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 3)
	f.InProcess = commandReading
	research := []string{"--namespace", "research"}
	save := func(code int, namespace ...string) string {
		t.Helper()
		return f.Want(t, code, "state", append([]string{"state", "save", "a"}, namespace...)...).Stderr
	}
	save(cmdutil.ExitOK, research...) // this version predates the limit, but counts toward it
	f.Want(t, cmdutil.ExitOK, "", append([]string{"limits", "set", "--versions", "2", "--requests", "1000000"}, research...)...)
	save(cmdutil.ExitOK, research...)
	if text := save(cmdutil.ExitUnavailable, research...); !strings.Contains(text, `"research" has 2 versions of the 2`) {
		t.Errorf("the refusal: %s", text)
	}
	killed := f.Leader(t)
	if err := errors.Join(f.Process(killed).Kill(), f.Start(killed)); err != nil {
		t.Fatal(err)
	}
	save(cmdutil.ExitUnavailable, research...)
	save(cmdutil.ExitOK)
	f.Want(t, cmdutil.ExitOK, "", append([]string{"limits", "set", "--versions", "0", "--bytes", "1KiB"}, research...)...)
	shown := cmdtest.Decode[[]cmdutil.LimitedView](t, f.Want(t, cmdutil.ExitOK, "", "limits", "show", "-o", "json").Stdout)
	if len(shown) != 1 || shown[0].Namespace != "research" || shown[0].Limits != (jsonview.LimitValues{Bytes: 1024, Requests: 1_000_000}) || shown[0].Used.Versions != 2 {
		t.Errorf("limits: %+v", shown)
	}
	save(cmdutil.ExitOK, research...)
	f.Want(t, cmdutil.ExitOK, "", append([]string{"limits", "remove"}, research...)...)
	if shown := f.Want(t, cmdutil.ExitOK, "", "limits", "show", "-o", "json").Stdout; strings.TrimSpace(shown) != "[]" {
		t.Errorf("limits that were removed: %s", shown)
	}
	f.Want(t, cmdutil.ExitUsage, "", "limits", "set")
	f.Want(t, cmdutil.ExitUsage, "", "limits", "set", "--bytes", "10GB")
	for _, verb := range [][]string{{"set", "--requests", "5"}, {"remove"}} { // an empty --identity must not select the namespace
		f.Want(t, cmdutil.ExitUsage, "", append([]string{"limits", "--identity", ""}, verb...)...)
	}
}
