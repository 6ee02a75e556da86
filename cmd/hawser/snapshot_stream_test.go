// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"os"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdtest"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// Claim: invalid command lines are usage errors, before any call or write.
func TestSnapshot_Usage(t *testing.T) {
	t.Parallel()
	path := cmdtest.ArchiveFile(t, cmdtest.Crew...)
	for _, args := range [][]string{
		{"save", "x", "--all-namespaces", "--prefix", "crew"},
		{"save", "x", "--prefix", "crew//x"},
		{"save", "-"},
		{"restore", path, "--agent", "a", "--prefix", "crew"},
		{"restore", path, "--version", "3"},
		{"restore", path, "--as", "b"},
		{"restore", path, "--prefix", ""},
		{"inspect", path, "../x"},
		{"extract", path, "../x", "-f", "-"},
	} {
		want(t, cmdutil.ExitUsage, "hawser: ", append([]string{"snapshot"}, args...)...)
	}
	want(t, cmdutil.ExitUsage, "the last step renames it", "snapshot", "save", "-", "--all-namespaces", "--force")
	if _, err := os.Lstat("-"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a file called -: %v", err)
	}
	want(t, cmdutil.ExitNotFound, "has none", "snapshot", "restore", path, "--prefix", "none")
	want(t, cmdutil.ExitNotFound, "not in this archive", "snapshot", "restore", path, "--agent", "none")
	want(t, cmdutil.ExitNotFound, "not in this archive", "snapshot", "restore", path, "--agent", "crew/writer", "--version", "4")
}
