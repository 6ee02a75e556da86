// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/halt"
)

// Claim: invalid file names are rejected with the reason, before any write, call or output.
func TestFileNames_ThatCannotBeMeant(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct {
		words []string
		code  int
		want  string
	}{
		{[]string{"secret", "generate", "-f", ""}, codeUsage, "--file is empty"},
		{[]string{"snapshot", "save", ""}, codeUsage, "name of the file to write is empty"},
		{[]string{"snapshot", "save", "-"}, codeUsage, "cannot be written to stdout"},
		{[]string{"snapshot", "save", "none/x"}, codeError, "write none/x: stat none"},
		{[]string{"recover", "archive", "", "--data-dir", "."}, codeUsage, "name of the file to write is empty"},
		{[]string{"recover", "archive", "-", "--data-dir", "."}, codeUsage, "cannot be written to stdout"},
		{[]string{"recover", "archive", "none/x", "--data-dir", "."}, codeError, "write none/x: stat none"},
		{[]string{"recover", "archive", "x", "--data-dir", "."}, halt.Directory.ExitCode(), "no data directory of a node: there is no node.json"},
		{[]string{"recover", "archive", "x", "--data-dir", "none"}, halt.Directory.ExitCode(), "no data directory of a node: there is no node.json"},
	} {
		got := command(t, nil, c.words...)
		if got.code != c.code || !strings.Contains(got.stderr, c.want) || got.stdout != "" {
			t.Errorf("hawser %q: code %d, stdout %q, stderr %q; want %d, %q", c.words, got.code, got.stdout, got.stderr, c.code, c.want)
		}
	}
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// Claim: a file is replaced atomically and keeps its mode. A failed write leaves the old content
// and no temporary file.
func TestWriteFile_IsAtomic(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "state")
	if err := writeFile(path, []byte("first")); err != nil {
		t.Fatal(err)
	}
	wantFile(t, path, "first", 0o600)
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := writeFile(path, []byte("second")); err != nil {
		t.Fatal(err)
	}
	wantFile(t, path, "second", 0o644)

	target := filepath.Join(dir, "directory")
	if err := os.MkdirAll(filepath.Join(target, "inside"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := writeFile(target, []byte("x")); err == nil || !strings.Contains(err.Error(), target) {
		t.Errorf("a directory was replaced: %v", err)
	}
	if err := writeFile(filepath.Join(dir, "none", "state"), []byte("x")); !errors.Is(err, os.ErrNotExist) {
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
		if err := writeFile(link, []byte(content)); err != nil {
			t.Fatal(err)
		}
		wantFile(t, file, content, 0o600)
		if target, err := os.Readlink(link); err != nil || target != "second" {
			t.Errorf("the link names %q, %v", target, err)
		}
	}
}

func wantFile(t *testing.T, path, content string, mode os.FileMode) {
	t.Helper()
	got, err := os.ReadFile(path)
	if err != nil || string(got) != content {
		t.Errorf("%s holds %q, %v; want %q", path, got, err, content)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != mode {
		t.Errorf("%s has mode %v, %v; want %v", path, info.Mode(), err, mode)
	}
}

// Claim: a secret never overwrites another secret, and its file is private.
func TestSecretGenerate_NeverOverwrites(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	if got := command(t, nil, "secret", "generate", "-f", path); got.code != codeOK {
		t.Fatalf("%+v", got)
	}
	first, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	wantFile(t, path, string(first), 0o600)
	if got := command(t, nil, "secret", "generate", "-f", path); got.code != codeError || !strings.Contains(got.stderr, path) {
		t.Errorf("%+v", got)
	}
	wantFile(t, path, string(first), 0o600)
	if got := command(t, nil, "secret", "generate", "--if-missing", "-f", path); got.code != codeOK {
		t.Errorf("a secret that is there is what was asked for: %+v", got)
	}
	wantFile(t, path, string(first), 0o600)
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := command(t, nil, "secret", "generate", "--if-missing", "-f", path); got.code == codeOK {
		t.Errorf("an empty file is no secret: %+v", got)
	}
	a, b := command(t, nil, "secret", "generate"), command(t, nil, "secret", "generate")
	if a.code != codeOK || a.stdout == b.stdout || len(a.stdout) < 32 {
		t.Errorf("%q, %q", a.stdout, b.stdout)
	}
}
