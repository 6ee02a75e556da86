// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: invalid file names are rejected with the reason, before any write, call or output.
func TestFileNames_Invalid(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct {
		words []string
		code  int
		want  string
	}{
		{[]string{"secret", "generate", "-f", ""}, cmdutil.ExitUsage, "--file is empty"},
		{[]string{"snapshot", "save", ""}, cmdutil.ExitUsage, "output file name is empty"},
		{[]string{"snapshot", "save", "none/x"}, cmdutil.ExitFailure, "write none/x: stat none"},
		{[]string{"recover", "archive", "", "--data-dir", "."}, cmdutil.ExitUsage, "output file name is empty"},
		{[]string{"recover", "archive", "-", "--data-dir", "."}, cmdutil.ExitUsage, "cannot write an archive to stdout"},
		{[]string{"recover", "archive", "none/x", "--data-dir", "."}, cmdutil.ExitFailure, "write none/x: stat none"},
		{[]string{"recover", "archive", "x", "--data-dir", "."}, halt.Directory.ExitCode(), "not a node's data directory: node.json not found"},
		{[]string{"recover", "archive", "x", "--data-dir", "none"}, halt.Directory.ExitCode(), "not a node's data directory: node.json not found"},
	} {
		got := command(t, nil, c.words...)
		if got.Code != c.code || !strings.Contains(got.Stderr, c.want) || got.Stdout != "" {
			t.Errorf("hawser %q: code %d, stdout %q, stderr %q; want %d, %q", c.words, got.Code, got.Stdout, got.Stderr, c.code, c.want)
		}
	}
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// Claim: a secret never overwrites another secret, and its file is private.
func TestSecretGenerate_NeverOverwrites(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	if got := command(t, nil, "secret", "generate", "-f", path); got.Code != cmdutil.ExitOK {
		t.Fatalf("%+v", got)
	}
	first, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	cmdtest.WantFile(t, path, string(first), 0o600)
	if got := command(t, nil, "secret", "generate", "-f", path); got.Code != cmdutil.ExitFailure || !strings.Contains(got.Stderr, path) {
		t.Errorf("%+v", got)
	}
	cmdtest.WantFile(t, path, string(first), 0o600)
	if got := command(t, nil, "secret", "generate", "--if-missing", "-f", path); got.Code != cmdutil.ExitOK {
		t.Errorf("a secret that is there is what was asked for: %+v", got)
	}
	cmdtest.WantFile(t, path, string(first), 0o600)
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := command(t, nil, "secret", "generate", "--if-missing", "-f", path); got.Code == cmdutil.ExitOK {
		t.Errorf("an empty file is no secret: %+v", got)
	}
	a, b := command(t, nil, "secret", "generate"), command(t, nil, "secret", "generate")
	if a.Code != cmdutil.ExitOK || a.Stdout == b.Stdout || len(a.Stdout) < 32 {
		t.Errorf("%q, %q", a.Stdout, b.Stdout)
	}
}
