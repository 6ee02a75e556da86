// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: a daemon that the command has started can write to standard error after "agent run" has ended.
func TestRestart_DaemonKeepsStandardError(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const script = `setsid sh -c 'touch "$1"; while kill -0 $0 2>/dev/null; do sleep 0.1; done; echo late >&2' $PPID "$0" &
		until [ -e "$0" ]; do sleep 0.1; done`
	detached := filepath.Join(t.TempDir(), "detached")
	got := cmdtest.StartCluster(t, 1).Want(t, 0, "", "agent", "run", "a", "--ttl", "1m", "--restart", "on-failure", "--", "sh", "-c", script, detached)
	if !strings.Contains(got.Stderr, "late") {
		t.Errorf("standard error: %q", got.Stderr)
	}
}
