// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: "message ask" prints the agent's answer unchanged. The exit code reports a timeout, and an
// agent that cannot be asked.
func TestProcesses_MessageAsk(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	c := f.Dial(t, "researcher")
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		cfg := agent.Config[struct{}]{Name: "researcher-7", Logger: slog.New(slog.DiscardHandler)}
		err := agent.Run(ctx, c, cfg, func(ctx context.Context, turn *agent.Turn[struct{}]) error {
			q, err := turn.Message(ctx)
			if err == nil && string(q.Payload) != "hush" {
				turn.Answer(q, []byte("re: "+string(q.Payload)))
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
	})
	owner(t, c, "researcher-7", "")
	if got := f.Want(t, cmdutil.ExitOK, "why?", "message", "ask", "researcher-7"); got.Stdout != "re: why?" {
		t.Errorf("answered %q", got.Stdout)
	}
	if got := f.Want(t, cmdutil.ExitUnavailable, "hush", "message", "ask", "researcher-7", "--wait", "500ms"); !strings.Contains(got.Stderr, "did not answer in time") {
		t.Errorf("said %q", got.Stderr)
	}
	f.Want(t, cmdutil.ExitNotFound, "why?", "message", "ask", "nobody")
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "question.json"), []byte(`{"why":1}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, leaf := range leaves(newApp(&cmdutil.Env{}).Commands) {
		if leaf.HelpName == "hawser message ask" {
			for _, example := range examplesOf(leaf) {
				runExample(t, f, dir, example)
			}
		}
	}
}

// Claim: "message wait" waits for a later message, skips messages up to --after, and reports a
// timeout by its exit code.
func TestProcesses_MessageWait(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.Want(t, cmdutil.ExitOK, "state", "state", "save", "poet")
	f.Want(t, cmdutil.ExitUnavailable, "", "message", "wait", "poet", "--wait", "100ms")
	came := make(chan cmdtest.Result)
	go func() { came <- f.Hawser(t, "", "message", "wait", "poet") }()
	f.Want(t, cmdutil.ExitOK, "a poem", "message", "send", "poet")
	if got := <-came; got.Code != cmdutil.ExitOK || got.Stdout != "a poem" {
		t.Errorf("waited and got %+v", got)
	}
	f.Want(t, cmdutil.ExitOK, "another", "message", "send", "poet")
	if m := cmdtest.Decode[cmdutil.MessageView](t, f.Want(t, cmdutil.ExitOK, "", "message", "wait", "poet", "--after", "1", "-o", "json").Stdout); m.Message != 2 || m.Text != "another" {
		t.Errorf("after the first: %+v", m)
	}
	f.Want(t, cmdutil.ExitUsage, "", "message", "wait", "poet", "--wait", "0s")
}
