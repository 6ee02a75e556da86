// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// Claim: if a proxy cannot reach the nodes, the first line of the error names the proxy without its
// password.
func TestReason_ProxyIsNamed(t *testing.T) {
	t.Parallel()
	got := execute(t, builtBinary(t), "", []string{"HTTPS_PROXY=http://me:hunter2@127.0.0.1:1"}, "state", "versions", "a", "--timeout", "1s", "--endpoints", "hawser.invalid:7420")
	first, _, _ := strings.Cut(got.stderr, "\n")
	if got.code != cmdutil.ExitUnavailable || !strings.HasPrefix(first, "hawser: by way of the proxy http://me:xxxxx@127.0.0.1:1, which HTTPS_PROXY names: ") || !strings.Contains(got.stderr, "NO_PROXY") {
		t.Errorf("exit code %d: %s", got.code, got.stderr)
	}
}
