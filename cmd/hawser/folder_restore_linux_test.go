// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: a folder that is restored at every start keeps the tokens that users have created, but does not
// collect the tokens of its predecessors. The restore warns if the folder lacks backup.yaml, and accepts
// the time in a backup's name.
func TestFolder_RestoredRepeatedly(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	f := newTestFolder(t, "first")
	f.hawser("state", "state", "save", "a")
	f.hawser("", "token", "create", "reader")
	for i, hasSettings := range []bool{false, true} {
		backups := t.TempDir()
		f.hawser("", "backup", "now", "--backup-to", backups)
		files, err := os.ReadDir(backups)
		if err != nil || len(files) != 1 {
			t.Fatal(files, err)
		}
		f.kill()
		f = newTestFolder(t, fmt.Sprint("restored-", i))
		settings := filepath.Join(f.path, "backup.yaml")
		if hasSettings {
			shellIn(t, t.TempDir(), nil, fmt.Sprintf(`mkdir %q; echo "backup-to: $PWD" > %q`, f.path, settings))
		}
		begun, _, _ := strings.Cut(files[0].Name(), "-")
		got := cmdtest.Execute(t, f.bin, "", []string{"HAWSER_URL=" + f.url}, "snapshot", "restore", backups, "--until", begun)
		if got.Code != 0 || strings.Contains(got.Stderr, settings) == hasSettings {
			t.Fatalf("restore %d: %+v", i, got)
		}
		if tokens := f.hawser("", "token", "list"); strings.Count(tokens, "admin") != 1 || strings.Count(tokens, "reader") != 1 {
			t.Errorf("tokens after restore %d:\n%s", i, tokens)
		}
	}
}
