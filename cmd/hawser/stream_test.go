// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: "stream follow" prints text as text, without terminal escapes, and exits at the end of the
// stream. Its JSON output resumes after an id.
func TestStreamFollow(t *testing.T) {
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	err := agent.Run(t.Context(), c.Client(), agent.Config[int]{Name: "chat"}, func(ctx context.Context, turn *agent.Turn[int]) error {
		return errors.Join(turn.Stream(ctx, "Hel"), turn.Stream(ctx, "lo\r\n\t\x1b[2J"), turn.Stream(ctx, []int{1}), agent.Done)
	})
	if err != nil {
		t.Fatal(err)
	}
	follow := func(args ...string) cmdtest.Result {
		return command(t, nil, append([]string{"--endpoints", c.Endpoint(0), "stream", "follow", "chat"}, args...)...)
	}
	got := follow()
	if got.Code != cmdutil.ExitOK || !strings.HasPrefix(got.Stdout, "Hello\n\t") || !strings.HasSuffix(got.Stdout, "[2J\n[1]\n") ||
		strings.Contains(got.Stdout, "\x1b") || got.Stderr != "[finished]\n" {
		t.Errorf("%+v", got)
	}
	var first struct{ ID, Value string }
	if err := json.Unmarshal([]byte(follow("-o", "json", "--count", "1").Stdout), &first); err != nil || first.Value != "Hel" {
		t.Fatalf("%+v, %v", first, err)
	}
	if got := follow("--after", first.ID); !strings.HasPrefix(got.Stdout, "lo\n") {
		t.Errorf("%+v", got)
	}
	for _, flag := range []string{"--after=17", "--count=-1"} {
		if got := follow(flag); got.Code != cmdutil.ExitUsage {
			t.Errorf("%s: %+v", flag, got)
		}
	}
}
