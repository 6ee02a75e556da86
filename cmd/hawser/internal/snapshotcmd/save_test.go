// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: a successful save leaves one file, which is a valid archive of all items sent. It replaces
// an existing file only with --force.
func TestSaveJob(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "a.hawser")
	from := &fakeCluster{items: cmdtest.Items(cmdtest.Crew...), revision: 9}
	job := saveJob{
		path:      path,
		Namespace: "default",
	}
	for _, force := range []bool{false, true} {
		job.force = force
		saved, err := job.run(t.Context(), from)
		if err != nil || saved.Agents != 3 || saved.Versions != 6 || saved.Revision != 9 {
			t.Fatalf("%+v, %v", saved, err)
		}
		if names := cmdtest.FilesIn(t, dir); !slices.Equal(names, []string{"a.hawser"}) {
			t.Fatalf("files: %q", names)
		}
		a, closeFile, err := OpenArchive(t.Context(), path, nil)
		cmdtest.NoError(t, err)
		report, err := verifyArchive(t.Context(), quietEnv(), a)
		closeFile()
		if err != nil || !report.OK() || a.SHA256().String() != saved.SHA256 {
			t.Fatalf("%+v, %v; SHA-256 %s, want %s", report, err, a.SHA256(), saved.SHA256)
		}
	}
	job.force = false
	if _, err := job.run(t.Context(), from); !errors.Is(err, os.ErrExist) {
		t.Errorf("an archive was replaced: %v", err)
	}
}

// Claim: a save that fails for any reason leaves no new file, and an old archive under the same
// name is unchanged.
func TestSaveJob_InterruptedLeavesNothing(t *testing.T) {
	items := cmdtest.Items(cmdtest.Crew...)
	failed := errors.New("node gone")
	for name, from := range map[string]*fakeCluster{
		"node gone":      {items: items, fail: failAt(5, failed)},
		"at once":        {items: items, fail: failAt(0, failed)},
		"stalls":         {items: items, stall: true},
		"incomplete":     {items: items[:len(items)-1]},
		"not in order":   {items: append(slices.Clone(items), items[0])},
		"malformed item": {items: append(slices.Clone(items), []byte("nonsense"))},
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "a.hawser")
		old := []byte("the archive of yesterday")
		if err := os.WriteFile(path, old, 0o600); err != nil {
			t.Fatal(err)
		}
		job := saveJob{
			path: path, force: true,
			Stall: 50 * time.Millisecond,
		}
		_, err := job.run(t.Context(), from)
		if err == nil {
			t.Errorf("%s: no error", name)
		}
		if from.stall && (!errors.Is(err, hawser.ErrUnavailable) || !strings.Contains(err.Error(), "no progress for")) {
			t.Errorf("%s: %v", name, err)
		}
		if names := cmdtest.FilesIn(t, dir); !slices.Equal(names, []string{"a.hawser"}) {
			t.Errorf("%s: files: %q", name, names)
		}
		cmdtest.WantFile(t, path, string(old), 0o600)
	}
}

// Claim: Ctrl-C stops a save and removes its partial file.
func TestSaveJob_Canceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	dir := t.TempDir()
	from := &fakeCluster{items: cmdtest.Items(cmdtest.Crew...), fail: func(sent int) error {
		if sent == 3 {
			if names := cmdtest.FilesIn(t, dir); len(names) != 1 || !strings.HasPrefix(names[0], "a.hawser.partial-") {
				t.Errorf("files while saving: %q", names)
			}
			cancel()
			return ctx.Err()
		}
		return nil
	}}
	job := saveJob{path: filepath.Join(dir, "a.hawser")}
	if _, err := job.run(ctx, from); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if names := cmdtest.FilesIn(t, dir); len(names) != 0 {
		t.Errorf("files: %q", names)
	}
}

func failAt(n int, err error) func(int) error {
	return func(sent int) error {
		if sent == n {
			return err
		}
		return nil
	}
}
