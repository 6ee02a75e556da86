// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: a generated key encrypts a node and its archives. No file contains a state or a name in
// plaintext, even after kill -9. Without the key, every command names the key that it needs.
func TestEncryption_NodeAndArchives(t *testing.T) {
	t.Parallel()
	const planted = "what-nobody-may-read"
	dir := t.TempDir()
	key := filepath.Join(dir, "encryption.key")
	if got := command(t, nil, "secret", "generate", "-f", key); got.Code != cmdutil.ExitOK {
		t.Fatal(got.Stderr)
	}
	plan, err := localcluster.PlanFree(dir, 1)
	if err != nil {
		t.Fatal(err)
	}
	f := cmdtest.StartClusterWith(t, dir, plan, nil, "--encryption-key-file", key)
	for range 5 {
		f.Want(t, cmdutil.ExitOK, strings.Repeat(planted, 1000), "state", "save", planted)
	}
	archive, rescued := filepath.Join(dir, "all.hawser"), filepath.Join(dir, "rescued.hawser")
	saved := f.Want(t, cmdutil.ExitOK, "", "snapshot", "save", archive, "--encryption-key-file", key)
	if err := f.KillAll(); err != nil {
		t.Fatal(err)
	}
	data := f.Nodes()[0].Dir
	f.Want(t, cmdutil.ExitOK, "", "recover", "archive", rescued, "--data-dir", data, "--encryption-key-command", "cat '"+key+"'")
	again := "hawser cluster recover " + data + " --encryption-key-file " + config.ShellQuote(key) + " --into NEW-DIR\n"
	if got := f.Want(t, cmdutil.ExitOK, "", "cluster", "recover", data, "--encryption-key-file", key); !strings.Contains(got.Stdout, again) {
		t.Errorf("the next command would fail: %s", got.Stdout)
	}
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		if bytes.Contains(b, []byte(planted)) {
			t.Errorf("%s holds text in clear", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	_, id, found := strings.Cut(strings.TrimSpace(saved.Stdout), "encrypted with key ")
	if !found {
		t.Fatalf("it says nothing of a key: %s", saved.Stdout)
	}
	for _, args := range [][]string{
		{"snapshot", "verify", archive},
		{"snapshot", "inspect", archive},
		{"snapshot", "diff", archive, rescued},
		{"snapshot", "extract", archive, planted, "-f", "-"},
		{"snapshot", "restore", archive, "--dry-run"},
		{"recover", "archive", filepath.Join(dir, "more.hawser"), "--data-dir", data},
	} {
		if got := f.Hawser(t, "", args...); got.Code == cmdutil.ExitOK || !strings.Contains(got.Stderr, id) {
			t.Errorf("hawser %s: code %d, %q does not name key %s", strings.Join(args, " "), got.Code, got.Stderr, id)
		}
	}
	env := []string{"HAWSER_ENCRYPTION_KEY_FILE=" + key}
	for _, file := range []string{archive, rescued} {
		if got := cmdtest.Execute(t, f.Bin, "", env, "snapshot", "verify", file); got.Code != cmdutil.ExitOK || !strings.HasPrefix(got.Stdout, "verified 1 agent with 5 versions") {
			t.Errorf("%+v", got)
		}
	}
	if got := cmdtest.Execute(t, f.Bin, "", env, "snapshot", "extract", archive, planted, "-f", "-"); got.Stdout != strings.Repeat(planted, 1000) {
		t.Errorf("extracted %d bytes: %s", len(got.Stdout), got.Stderr)
	}
	if _, err := os.Stat(filepath.Join(dir, "more.hawser")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a refused command left a file: %v", err)
	}
	if err := f.Start(0); err != nil {
		t.Fatal(err)
	}
	f.WaitReady(t)
	if got := f.Want(t, cmdutil.ExitOK, "", "state", "restore", planted); got.Stdout != strings.Repeat(planted, 1000) {
		t.Errorf("restored %d bytes", len(got.Stdout))
	}
}
