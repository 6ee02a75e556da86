// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdtest"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// Claim: "snapshot purge" replaces a file with a copy that lacks the named agents, encrypted if a
// key is given. If it fails, the file is unchanged, and no other file is left.
func TestSnapshotPurge(t *testing.T) {
	t.Parallel()
	file := cmdtest.ArchiveFile(t, cmdtest.Crew...)
	before, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	unchanged := func() {
		t.Helper()
		if after, err := os.ReadFile(file); err != nil || !bytes.Equal(before, after) {
			t.Errorf("the archive has changed: %v", err)
		}
		if left := cmdtest.FilesIn(t, filepath.Dir(file)); len(left) != 1 {
			t.Errorf("left: %q", left)
		}
	}
	want(t, cmdutil.ExitNotFound, "it is not in this archive", "snapshot", "purge", file, "researcher-7", "nobody")
	want(t, cmdutil.ExitNotFound, "it is not in this archive", "snapshot", "purge", file, "researcher-7", "--namespace", "research")
	want(t, cmdutil.ExitUsage, "", "snapshot", "purge", file)
	unchanged()

	if err := os.Chmod(file, 0o640); err != nil {
		t.Fatal(err)
	}
	want(t, cmdutil.ExitOK, "purged 2 agents; "+file+" has 1 agent", "snapshot", "purge", file, "researcher-7", "crew/planner", "researcher-7")
	if info, err := os.Stat(file); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o640 {
		t.Errorf("the mode is %v, %v", info.Mode(), err)
	}
	want(t, cmdutil.ExitOK, "verified 1 agent with 1 version", "snapshot", "verify", file)
	want(t, cmdutil.ExitOK, "a draft", "snapshot", "extract", file, "crew/writer", "-f", "-")
	want(t, cmdutil.ExitNotFound, "it is not in this archive", "snapshot", "extract", file, "crew/planner", "-f", "-")

	key := filepath.Join(t.TempDir(), "key")
	want(t, cmdutil.ExitOK, "", "secret", "generate", "-f", key)
	file = cmdtest.ArchiveFile(t, cmdtest.Crew...)
	want(t, cmdutil.ExitOK, "purged 1 agent", "snapshot", "purge", file, "crew/planner", "--encryption-key-file", key)
	want(t, cmdutil.ExitFailure, "encrypted", "snapshot", "inspect", file)
	want(t, cmdutil.ExitOK, "verified 2 agents with 4 versions", "snapshot", "verify", file, "--encryption-key-file", key)

	file = cmdtest.ArchiveFile(t, cmdtest.Crew...)
	if before, err = os.ReadFile(file); err != nil {
		t.Fatal(err)
	}
	before[300] ^= 1 // in the section of the first agent
	if err := os.WriteFile(file, before, 0o600); err != nil {
		t.Fatal(err)
	}
	want(t, cmdutil.ExitFailure, "checksum", "snapshot", "purge", file, "researcher-7")
	unchanged()
	if err := os.WriteFile(file, before[:300], 0o600); err != nil { // like a file that is still being written
		t.Fatal(err)
	}
	want(t, cmdutil.ExitFailure, "hawser: "+file+": archive: corrupt", "snapshot", "purge", file, "researcher-7")
}
