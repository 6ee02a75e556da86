// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/snapshotcmd"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: a cluster's data can be restored from an archive, either agent by agent into the running
// cluster or completely into a new cluster. An archive of the new cluster then equals the original
// archive. Any node can write the archive.
func TestSnapshot_BetweenClusters(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	f := cmdtest.StartCluster(t, 3)
	dir := t.TempDir()
	for i := range 5 {
		state := strings.Repeat(fmt.Sprintf("line %d of the plan\n", i), 50*(i+1))
		f.Want(t, cmdutil.ExitOK, state, "state", "save", "crew/planner", "--label", fmt.Sprintf("step=%d", i))
	}
	f.Want(t, cmdutil.ExitOK, string(noise(400<<10)), "state", "save", "large")
	f.Want(t, cmdutil.ExitOK, "", "agent", "fork", "crew/planner@3", "crew/fork")
	f.Want(t, cmdutil.ExitOK, "a change", "state", "save", "crew/fork")
	f.Want(t, cmdutil.ExitOK, "other", "state", "save", "crew/planner", "--namespace", "research")
	f.Want(t, cmdutil.ExitOK, "soon gone", "state", "save", "gone")
	f.Want(t, cmdutil.ExitOK, "", "agent", "delete", "gone")

	all := filepath.Join(dir, "all.hawser")
	for _, n := range f.Nodes() {
		const counts = "4 agents (and 1 deleted) with 9 versions"
		saved := f.Want(t, cmdutil.ExitOK, "", "snapshot", "save", all, "--all-namespaces", "--force", "--endpoints", n.Client)
		verified := f.Want(t, cmdutil.ExitOK, "", "snapshot", "verify", all)
		if !strings.HasPrefix(saved.Stdout, "saved "+counts) || !strings.HasPrefix(verified.Stdout, "verified "+counts) {
			t.Fatalf("from %s: %s%s", n.Name, saved.Stdout, verified.Stdout)
		}
	}

	f.Want(t, cmdutil.ExitOK, "wrong turn", "state", "save", "crew/planner")
	f.Want(t, cmdutil.ExitOK, "", "agent", "delete", "large")
	dry := cmdtest.Decode[[]snapshotcmd.RestoredView](t, f.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", all, "--prefix", "crew", "--dry-run", "-o", "json").Stdout)
	if len(dry) != 2 || dry[0].Action != "unchanged" || dry[1].Action != "append" {
		t.Errorf("%+v", dry)
	}
	if got := f.Want(t, cmdutil.ExitOK, "", "state", "restore", "crew/planner"); got.Stdout != "wrong turn" {
		t.Error("a dry run changed something")
	}
	f.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", all, "--prefix", "crew")
	f.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", all, "--agent", "large")
	f.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", all, "--agent", "crew/planner", "--version", "2", "--as", "crew/second")
	if got := f.Want(t, cmdutil.ExitOK, "", "state", "restore", "crew/second"); got.Stdout != strings.Repeat("line 1 of the plan\n", 100) {
		t.Errorf("%q", got.Stdout)
	}
	shown := cmdtest.Decode[cmdutil.VersionView](t, f.Want(t, cmdutil.ExitOK, "", "state", "show", "crew/planner", "-o", "json").Stdout)
	if shown.Version != 7 || shown.Labels["step"] != "4" || !strings.HasSuffix(shown.Labels["hawser.archive"], " default/crew/planner@5") {
		t.Errorf("%+v", shown)
	}
	if got := f.Want(t, cmdutil.ExitOK, "", "state", "restore", "large"); got.Stdout != string(noise(400<<10)) {
		t.Error("the large state came back as another")
	}
	f.Want(t, cmdutil.ExitFailure, "", "snapshot", "restore", all) // the cluster is not empty

	fresh := cmdtest.StartCluster(t, 1)
	fresh.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", all, "--dry-run")
	if got := fresh.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", all); !strings.HasPrefix(got.Stdout, "restored 4 agents (and 1 deleted) with 9 versions") {
		t.Error(got.Stdout)
	}
	again := filepath.Join(dir, "again.hawser")
	fresh.Want(t, cmdutil.ExitOK, "", "snapshot", "save", again, "--all-namespaces")
	fresh.Want(t, cmdutil.ExitOK, "", "snapshot", "verify", again)
	if got := fresh.Want(t, cmdutil.ExitOK, "", "snapshot", "diff", all, again); !strings.HasPrefix(got.Stdout, "0 added, 0 removed, 0 changed") {
		t.Error(got.Stdout)
	}
	before := cmdtest.Decode[snapshotcmd.ArchiveView](t, fresh.Want(t, cmdutil.ExitOK, "", "snapshot", "inspect", all, "-o", "json").Stdout)
	after := cmdtest.Decode[snapshotcmd.ArchiveView](t, fresh.Want(t, cmdutil.ExitOK, "", "snapshot", "inspect", again, "-o", "json").Stdout)
	if before.Totals != after.Totals || after.Generation <= before.Generation || after.Revision <= before.Revision {
		t.Errorf("before %+v\nafter  %+v", before, after)
	}
	if got := fresh.Want(t, cmdutil.ExitOK, "more", "state", "save", "crew/planner", "--overwrite"); !strings.Contains(got.Stdout, "version 6 ") {
		t.Errorf("the chain does not go on: %s", got.Stdout)
	}
}

// Claim: "snapshot save" never leaves an incomplete file under the final name, even if it is
// killed, is interrupted or loses its node. After an interrupt it leaves no file at all. Method:
// stop the command once it has written some data.
func TestSnapshotSave_EndedInBetween(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	dir := t.TempDir()
	for i := range 6 {
		f.Want(t, cmdutil.ExitOK, string(noise(8<<20)), "state", "save", fmt.Sprintf("large/%d", i))
	}
	for _, end := range []struct {
		name    string
		stop    func(save *os.Process) error
		partial bool // whether a partial file may remain
	}{
		{"kill -9", func(p *os.Process) error { return p.Kill() }, true},
		{"Ctrl-C", func(p *os.Process) error { return p.Signal(os.Interrupt) }, false},
		{"node dies", func(*os.Process) error { return f.Process(0).Kill() }, false},
	} {
		path := filepath.Join(dir, strings.ReplaceAll(end.name, " ", "")+".hawser")
		interrupted := false
		for attempt := 0; attempt < 10 && !interrupted; attempt++ {
			interrupted = endSave(t, f, path, end.stop)
			names := slices.DeleteFunc(cmdtest.FilesIn(t, dir), func(name string) bool { return name == filepath.Base(path) })
			for _, name := range names {
				if !end.partial || !strings.HasPrefix(name, filepath.Base(path)+".partial-") {
					t.Errorf("%s: %s stays", end.name, name)
				}
				if err := os.Remove(filepath.Join(dir, name)); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := os.Stat(path); err == nil { // the save finished before it was stopped
				want(t, cmdutil.ExitOK, "verified", "snapshot", "verify", path)
				if err := os.Remove(path); err != nil {
					t.Fatal(err)
				}
				interrupted = false
			}
			if end.name == "node dies" {
				break
			}
		}
		if !interrupted && end.name != "node dies" {
			t.Errorf("%s: no save could be caught in between", end.name)
		}
	}
}

// endSave begins a save, stops it after a megabyte is written, and reports whether it failed.
func endSave(t *testing.T, f *cmdtest.Cluster, path string, stop func(*os.Process) error) bool {
	t.Helper()
	save := exec.CommandContext(t.Context(), f.Bin, "snapshot", "save", path, "--endpoints", strings.Join(f.Endpoints(), ","))
	var stderr bytes.Buffer
	save.Stderr = &stderr
	if err := save.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- save.Wait() }()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(cmdtest.CommandTimeout); ; {
		select {
		case err := <-done:
			if _, failed := errors.AsType[*exec.ExitError](err); failed {
				t.Logf("ended: %s", stderr.String())
			}
			return err != nil
		case <-tick.C:
			if time.Now().After(deadline) {
				t.Fatal("the save does not end")
			}
			if stop == nil || written(t, path) < 1<<20 {
				continue
			}
			if err := stop(save.Process); err != nil && !errors.Is(err, os.ErrProcessDone) {
				t.Fatal(err)
			}
			stop = nil
		}
	}
}

// written returns the length of the partial file of path.
func written(t *testing.T, path string) int64 {
	t.Helper()
	files, err := filepath.Glob(path + ".partial-*")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if info, err := os.Stat(file); err == nil {
			return info.Size()
		}
	}
	return 0
}

// noise returns deterministic, incompressible bytes.
func noise(n int) []byte {
	source := rand.NewChaCha8([32]byte{1})
	b := make([]byte, n)
	_, _ = source.Read(b)
	return b
}
