// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"flag"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: an interrupted batch advises repeating the command, and names no request ID.
func TestBatch_Interrupted(t *testing.T) {
	var stderr strings.Builder
	env := &cmdutil.Env{Stdout: io.Discard, Stderr: &stderr}
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.Bool(cmdutil.FlagYes, true, "")
	id := hawser.RequestID{Kind: hawser.RequestDelete, Agent: hawser.AgentID{Namespace: "default", Name: "crew/a"}}
	b := batch{verb: "delete", items: []batchItem{{Agent: "crew/a"}}, change: func(context.Context, batchItem) error {
		return &hawser.UnknownOutcomeError{RequestID: id, Err: context.Canceled}
	}}
	_, err := executeBatch(env, cli.NewContext(nil, flags, nil), func(call func(context.Context) error) error { return call(t.Context()) }, b)
	const want = `hawser: stopped after 0 agents; repeat the command to delete the rest: delete "default/crew/a": outcome unknown: context canceled` + "\n"
	if code := env.ReportError(err); code != cmdutil.ExitOutcomeUnknown || stderr.String() != want {
		t.Errorf("code %d, %s", code, &stderr)
	}
}

// Claim: the namespace list explains missing sizes once, and only if some are missing.
func TestNamespaceList_ExplainsMissingSizes(t *testing.T) {
	counted, uncounted := client.NamespaceSize{CountedAt: time.Now()}, client.NamespaceSize{}
	for notes, sizes := range [][]client.NamespaceSize{{counted}, {uncounted, uncounted, counted}} {
		var stderr strings.Builder
		listed := 0
		for range explainSizes(&cmdutil.Env{Stderr: &stderr}, cmdtest.Seq(nil, sizes...)) {
			listed++
		}
		if listed != len(sizes) || strings.Count(stderr.String(), "sizes are missing") != notes {
			t.Errorf("%d of %d namespaces, %q", listed, len(sizes), &stderr)
		}
	}
}
