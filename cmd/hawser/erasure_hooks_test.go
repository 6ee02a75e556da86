// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/erasure"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: an erasure of a run of the Workflow SDK reads no tagged hook of another run, live or deleted.
func TestErasure_ReadsOnlyItsHooks(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	for _, id := range []string{"own", "live", "released"} {
		o.types(cmdutil.ExitOK, `{"runId":"`+id+`","hookId":"h"}`, fmt.Sprintf("state save app/hooks/%s --tag kind=workflow-hook --tag run=%[1]s", id))
	}
	o.types(cmdutil.ExitOK, "", "agent delete app/hooks/released")
	var reads atomic.Int64
	c, err := client.Dial(client.Config{Endpoints: []string{o.Endpoint(0)}, OnCall: func(call client.Call) {
		if strings.Contains(call.Key, "app/hooks/") {
			reads.Add(1)
		}
	}})
	cmdtest.NoError(t, err)
	defer c.Close()
	report, err := erasure.Erase(t.Context(), c, "app/runs/own")
	if !slices.Equal(report.Remaining, []string{"app/hooks/own"}) || reads.Load() != 1 {
		t.Errorf("the erasure has read %d hooks and left %q, want only the run's hook: %v", reads.Load(), report.Remaining, err)
	}
}

// Claim: a purge of backups names a hook that it cannot check, because an increment has only a delta of it.
func TestErasure_NamesUnreadHooks(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o, dir := operator{t, hawsertest.StartCluster(t, 1)}, t.TempDir()
	var token strings.Builder
	for i := range 4000 {
		fmt.Fprint(&token, i*i)
	}
	o.types(cmdutil.ExitOK, "{}", "state save app/runs/second --label workflow=order")
	hook := o.Client().Agent("app/hooks/reused")
	for _, step := range []struct{ run, flags string }{{"first", ""}, {"second", " --incremental"}} {
		_, err := hook.Save(t.Context(), fmt.Appendf(nil, `{"runId":%q,"hookId":"h","token":%q}`, step.run, token.String()))
		cmdtest.NoError(t, err)
		o.types(cmdutil.ExitOK, "", "backup now --backup-to "+dir+step.flags)
	}
	o.types(cmdutil.ExitOK, "", "snapshot purge "+dir+" app/runs/second", "were not checked", "app/hooks/reused")
}
