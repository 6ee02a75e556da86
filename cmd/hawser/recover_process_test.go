// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: if a cluster loses saves because a node starts from an old copy of its data directory, the
// node that still has the saves suggests working recovery steps. Method: only n1 and n2 receive the
// last saves. Then n1 is killed, and n2 restarts from an old copy.
func TestRecover_WhatAnOldCopyLost(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	f := cmdtest.StartCluster(t, 3)
	nodes, kept := f.Nodes(), filepath.Join(f.Dir, "copy")
	stop := func(i int) {
		ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
		defer cancel()
		if err := f.Process(i).Stop(ctx); err != nil {
			t.Fatal(err)
		}
	}
	start := func(i int) {
		if err := f.Start(i); err != nil {
			t.Fatal(err)
		}
	}
	ready := func(i int) {
		ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
		defer cancel()
		if err := f.Ready(ctx, i); err != nil {
			t.Fatal(err)
		}
	}
	f.Want(t, cmdutil.ExitOK, "before", "state", "save", "scout")
	stop(1)
	copyPrivately(t, nodes[1].Dir, kept)
	start(1)
	ready(1)
	stop(2)
	f.Want(t, cmdutil.ExitOK, "acknowledged", "state", "save", "scout")
	if err := f.Process(0).Kill(); err != nil {
		t.Fatal(err)
	}
	stop(1)
	if err := os.RemoveAll(nodes[1].Dir); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(kept, nodes[1].Dir); err != nil {
		t.Fatal(err)
	}
	start(1)
	start(2)
	ready(1)
	ready(2)
	if got := f.Want(t, cmdutil.ExitOK, "", "state", "restore", "scout"); got.Stdout != "before" {
		t.Fatalf("the cluster has %q: nothing was lost, and this test shows nothing", got.Stdout)
	}

	start(0)
	select {
	case <-f.Process(0).Done():
	case <-time.After(cmdtest.CommandTimeout):
		t.Fatal("n1 goes on")
	}
	if code := f.Process(0).ExitCode(); code != halt.Contradicted.ExitCode() {
		t.Fatalf("n1 ended with %d", code)
	}
	if text := f.Process(0).Tail(4000); !strings.Contains(text, "hawser recover archive FILE --data-dir "+nodes[0].Dir) {
		t.Errorf("n1 does not say what to do:\n%s", text)
	}
	lost, now := filepath.Join(f.Dir, "lost.hawser"), filepath.Join(f.Dir, "now.hawser")
	f.Want(t, cmdutil.ExitOK, "", "recover", "archive", lost, "--data-dir", nodes[0].Dir)
	f.Want(t, cmdutil.ExitOK, "", "snapshot", "verify", lost)
	f.Want(t, cmdutil.ExitOK, "", "snapshot", "save", now, "--all-namespaces")
	if got := f.Want(t, cmdutil.ExitOK, "", "snapshot", "diff", now, lost); !strings.Contains(got.Stdout, "1 changed") {
		t.Errorf("the archives differ by\n%s", got.Stdout)
	}
	f.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", lost, "--agent", "scout")
	if got := f.Want(t, cmdutil.ExitOK, "", "state", "restore", "scout"); got.Stdout != "acknowledged" {
		t.Errorf("it came back as %q", got.Stdout)
	}
	if left, err := filepath.Glob(filepath.Join(f.Dir, ".hawser-recover-*")); err != nil || len(left) > 0 {
		t.Errorf("the copy is left: %v, %v", left, err)
	}
}

// copyPrivately copies a data directory with access for only its owner, as a node requires.
func copyPrivately(t *testing.T, from, to string) {
	t.Helper()
	err := os.CopyFS(to, os.DirFS(from))
	if err == nil {
		err = filepath.WalkDir(to, func(path string, entry os.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if entry.IsDir() {
				return os.Chmod(path, 0o700)
			}
			return os.Chmod(path, 0o600)
		})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Claim: a directory that is in use or is not a data directory is rejected by name.
func TestRecoverArchive_Refuses(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	file := filepath.Join(f.Dir, "a.hawser")
	if got := f.Want(t, halt.Directory.ExitCode(), "", "recover", "archive", file, "--data-dir", f.Nodes()[0].Dir); !strings.Contains(got.Stderr, "in use") {
		t.Error(got.Stderr)
	}
	f.Want(t, halt.Directory.ExitCode(), "", "recover", "archive", file, "--data-dir", t.TempDir())
	f.Want(t, cmdutil.ExitUsage, "", "recover", "archive", file)
}

// Claim: if a directory is named twice, the error says so, instead of reporting that the directory
// is locked.
func TestClusterRecover_NamedTwice(t *testing.T) {
	dir := t.TempDir()
	got := command(t, nil, "cluster", "recover", dir, dir+string(filepath.Separator)+".")
	if got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, "is specified twice") {
		t.Errorf("%+v", got)
	}
}

// Claim: --in-place reports where the old data is, and a repetition does not create a second cluster.
func TestClusterRecover_InPlace(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	dir := f.Nodes()[0].Dir
	f.Want(t, cmdutil.ExitOK, "kept", "state", "save", "scout")
	f.Want(t, halt.Directory.ExitCode(), "", "cluster", "recover", dir, "--in-place", "--yes")
	if err := f.Process(0).Kill(); err != nil {
		t.Fatal(err)
	}
	<-f.Process(0).Done()
	f.Want(t, cmdutil.ExitUsage, "", "cluster", "recover", dir, "--in-place", "--into", dir+".new")
	first := f.Want(t, cmdutil.ExitOK, "", "cluster", "recover", dir, "--in-place", "--yes").Stdout
	second := f.Want(t, cmdutil.ExitOK, "", "cluster", "recover", dir, "--in-place", "--yes").Stdout
	if !strings.Contains(second, "The old data is in "+filepath.Join(dir, "before-recovery-")) || !strings.HasSuffix(first, second) {
		t.Errorf("first run:\n%s\nsecond run:\n%s", first, second)
	}
	if err := f.Start(0); err != nil {
		t.Fatal(err)
	}
	if got := f.Want(t, cmdutil.ExitOK, "", "state", "restore", "scout").Stdout; got != "kept" {
		t.Errorf("restored %q", got)
	}
	checkRetentionPause(t, func(args ...string) string { return f.Want(t, cmdutil.ExitOK, "", args...).Stdout })
}

// checkRetentionPause checks that the commands report a pause of retention until it is resumed.
func checkRetentionPause(t *testing.T, run func(args ...string) string) {
	t.Helper()
	const paused = "retention is paused after a restore"
	cmdtest.Eventually(t, func() bool { return strings.Contains(run("retention", "show"), paused) })
	for _, resumed := range []string{"resumed", "retention is not paused"} {
		for _, args := range [][]string{{"retention", "show"}, {"retention", "set", "crew", "--keep-last", "1"}, {"cluster", "status"}, {"doctor"}} {
			if got := run(args...); strings.Contains(got, paused) != (resumed == "resumed") {
				t.Errorf("%v, before %q:\n%s", args, resumed, got)
			}
		}
		if got := run("retention", "resume"); !strings.HasPrefix(got, resumed) {
			t.Errorf("resume printed %q, want %q", got, resumed)
		}
	}
}
