// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: a file is replaced atomically and keeps its mode. A failed write leaves the old content
// and no temporary file.
func TestWriteFile_IsAtomic(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "state")
	if err := WriteFile(path, []byte("first")); err != nil {
		t.Fatal(err)
	}
	cmdtest.WantFile(t, path, "first", 0o600)
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := WriteFile(path, []byte("second")); err != nil {
		t.Fatal(err)
	}
	cmdtest.WantFile(t, path, "second", 0o644)

	target := filepath.Join(dir, "directory")
	if err := os.MkdirAll(filepath.Join(target, "inside"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := WriteFile(target, []byte("x")); err == nil || !strings.Contains(err.Error(), target) {
		t.Errorf("a directory was replaced: %v", err)
	}
	if err := WriteFile(filepath.Join(dir, "none", "state"), []byte("x")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a file in a directory that is not there: %v", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 2 {
		t.Errorf("left behind: %v, %v", entries, err)
	}
}

// Claim: a symbolic link is kept, and its target is written, whether or not the target exists.
func TestWriteFile_ThroughLinks(t *testing.T) {
	dir := t.TempDir()
	link, second, file := filepath.Join(dir, "link"), filepath.Join(dir, "second"), filepath.Join(dir, "sub", "file")
	if err := errors.Join(os.Mkdir(filepath.Dir(file), 0o700), os.Symlink("second", link), os.Symlink(file, second)); err != nil {
		t.Skip(err) // Windows requires a privilege for links
	}
	for _, content := range []string{"new", "replaced"} {
		if err := WriteFile(link, []byte(content)); err != nil {
			t.Fatal(err)
		}
		cmdtest.WantFile(t, file, content, 0o600)
		if target, err := os.Readlink(link); err != nil || target != "second" {
			t.Errorf("the link names %q, %v", target, err)
		}
	}
}
