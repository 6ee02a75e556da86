// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdtest"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/snapshot"
)

// corruptedItems returns the items of the test crew, with a wrong SHA-256 and the given state in the given
// versions of researcher-7.
func corruptedItems(t *testing.T, state hawser.VersionState, numbers ...uint64) [][]byte {
	t.Helper()
	items, agent := cmdtest.Items(cmdtest.Crew...), ""
	for i := range items {
		item, err := snapshot.ParseItem(items[i])
		if err != nil {
			t.Fatal(err)
		}
		switch item := item.(type) {
		case *snapshot.Agent:
			agent = item.ID.Name
		case *snapshot.Version:
			if agent == "researcher-7" && slices.Contains(numbers, item.Number) {
				item.SHA256[0] ^= 1
				item.State = state
				items[i] = snapshot.AppendItem(nil, item)
			}
		}
	}
	return items
}

// Claim: if the requested version is bad, restore and extract change nothing, and name the newest
// good version with the flags that select it.
func TestSnapshot_BadHead(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const nobody = "127.0.0.1:1"
	out := filepath.Join(t.TempDir(), "out")
	path := cmdtest.ArchiveOf(t, corruptedItems(t, hawser.VersionBad, 3))
	restore := []string{"snapshot", "restore", path, "--endpoints", nobody}
	const good = "its newest good version in the archive is 2: "
	for _, args := range [][]string{
		append(slices.Clone(restore), "--agent", "researcher-7"),
		append(slices.Clone(restore), "--agent", "researcher-7", "--version", "3"),
		append(slices.Clone(restore), "--prefix", "researcher-7"),
	} {
		got := want(t, cmdutil.ExitFailure, good+"--agent researcher-7 --version 2\n", args...)
		if !strings.Contains(got.stderr, "nothing was restored") || !strings.Contains(got.stderr, "marked as bad") || got.stdout != "" {
			t.Errorf("%+v", got)
		}
	}
	want(t, cmdutil.ExitFailure, good+"--version 2\n", "snapshot", "extract", path, "researcher-7", "-f", out)
	if got := want(t, cmdutil.ExitFailure, good+"--version 2\n", "snapshot", "extract", path, "researcher-7", "-d", filepath.Dir(out)); got.stdout != "" {
		t.Errorf("%+v", got)
	}
	if names := cmdtest.FilesIn(t, filepath.Dir(out)); len(names) != 0 {
		t.Errorf("files: %q", names)
	}
	want(t, cmdutil.ExitOK, "more notes", "snapshot", "extract", path, "researcher-7", "--version", "2", "-f", "-")

	path = cmdtest.ArchiveOf(t, corruptedItems(t, hawser.VersionBad, 1, 2, 3))
	want(t, cmdutil.ExitFailure, "no version of it in the archive is good", "snapshot", "restore", path, "--agent", "researcher-7", "--endpoints", nobody)
}

// Claim: if an unmarked version does not match its hash, verify and a full restore name the version
// and a workaround, and the workaround succeeds. A version that is marked as bad causes no error.
func TestSnapshot_BadUnmarked(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	path := cmdtest.ArchiveOf(t, corruptedItems(t, hawser.VersionLive, 2))
	for _, verb := range []string{"verify", "restore"} {
		got := want(t, cmdutil.ExitFailure, "version 2 has SHA-256", "snapshot", verb, path)
		for _, words := range []string{"default/researcher-7", "--agent NAME", "--version N", "--prefix", "save again"} {
			if !strings.Contains(got.stderr, words) {
				t.Errorf("%s: %q is missing in %s", verb, words, got.stderr)
			}
		}
	}
	if got := want(t, cmdutil.ExitFailure, "", "snapshot", "verify", path); strings.Count(got.stdout, "default/researcher-7  2 ") != 1 {
		t.Error(got.stdout)
	}
	for _, args := range [][]string{{"--prefix", "crew"}, {"--agent", "researcher-7"}, {"--agent", "researcher-7", "--version", "1"}} {
		args = append([]string{"snapshot", "restore", path, "--dry-run", "--endpoints", "127.0.0.1:1", "--timeout", "50ms"}, args...)
		want(t, cmdutil.ExitUnavailable, "", args...) // everything was rebuilt, and only the cluster is missing
	}
	want(t, cmdutil.ExitOK, "1 version had been marked as bad", "snapshot", "verify", cmdtest.ArchiveOf(t, corruptedItems(t, hawser.VersionBad, 2)))
}
