// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/snapshotcmd"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// startArchiving starts nodes that write archives to a backup store.
func startArchiving(t *testing.T, nodes int, place string, args ...string) *cmdtest.Cluster {
	t.Helper()
	dir := t.TempDir()
	plan, err := localcluster.PlanFree(dir, nodes)
	if err != nil {
		t.Fatal(err)
	}
	return cmdtest.StartClusterWith(t, dir, plan, nil, append(args, "--backup-to", place)...)
}

// archivesIn returns the complete archives of a directory, the newest first.
func archivesIn(t *testing.T, dir string) []backupstore.File {
	t.Helper()
	complete, _, err := backupstore.List(t.Context(), backupstore.Directory(dir), "")
	if err != nil {
		t.Fatal(err)
	}
	return complete
}

// archiveChanges repeatedly saves a change and waits until the newest archive contains it.
func archiveChanges(t *testing.T, f *cmdtest.Cluster, dir string, times int) {
	t.Helper()
	for range times {
		state := time.Now().String()
		cmdtest.Await(t, "a save succeeds", func() bool { return f.Hawser(t, state, "state", "save", "a").Code == cmdutil.ExitOK })
		cmdtest.Await(t, "an archive has the save", func() bool {
			all := archivesIn(t, dir)
			return len(all) > 0 && command(t, nil, "snapshot", "extract", filepath.Join(dir, all[0].Name), "a", "-f", "-").Stdout == state
		})
	}
}

// Claim: an idle cluster writes no new archive and reports no problem. It keeps its last three
// archives even after --backup-keep has passed. This also holds after all nodes were restarted.
// After the next change, the cluster writes an archive.
func TestOperator_Unchanged(t *testing.T) {
	testutil.Long(t)
	place := t.TempDir()
	f := startArchiving(t, 3, place, "--backup-every", "2s", "--backup-keep", "4s")
	archiveChanges(t, f, place, 4)
	cmdtest.Await(t, "three archives are left, and the newest is too old", func() bool {
		all := archivesIn(t, place)
		return len(all) == 3 && time.Since(all[0].At) > 8*time.Second
	})
	last := archivesIn(t, place)
	if err := f.KillAll(); err != nil {
		t.Fatal(err)
	}
	if err := f.StartAll(); err != nil {
		t.Fatal(err)
	}
	f.WaitReady(t)
	restarted := time.Now()
	cmdtest.Await(t, "no node reports old archives, some intervals later", func() bool {
		if time.Since(restarted) < 5*time.Second {
			return false
		}
		got := f.Hawser(t, "", "cluster", "status", "-o", "json")
		return got.Code == cmdutil.ExitOK && !strings.Contains(got.Stdout, "backup-")
	})
	if all := archivesIn(t, place); !slices.Equal(all, last) {
		t.Errorf("the archives were %v, and are %v", last, all)
	}
	archiveChanges(t, f, place, 1)
}

// Claim: after a cluster recovery, the backup store contains archives of the old and the new
// cluster, and a backup drill picks the new cluster's archive. The drill is not misled by an
// archive dated in the future, or by an archive of an unrelated cluster.
func TestOperator_DrillAfterRecovery(t *testing.T) {
	testutil.Long(t)
	place := t.TempDir()
	f := startArchiving(t, 1, place, "--backup-every", "1s")
	archiveChanges(t, f, place, 1)
	old, dir := archivesIn(t, place)[0], f.Nodes()[0].Dir
	if err := f.KillAll(); err != nil {
		t.Fatal(err)
	}
	if made := f.Want(t, cmdutil.ExitOK, "", "cluster", "recover", dir, "--into", dir+".new", "--yes").Stdout; !strings.Contains(made, "--bootstrap-expect 1") {
		t.Errorf("the new node would not start as it says: %s", made)
	}
	for _, move := range [][2]string{{dir, dir + ".lost"}, {dir + ".new", dir}} {
		if err := os.Rename(move[0], move[1]); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.StartAll(); err != nil {
		t.Fatal(err)
	}
	f.WaitReady(t)
	archiveChanges(t, f, place, 1)
	earlier := archivesIn(t, place)[0]
	archiveChanges(t, f, place, 1)
	if err := f.KillAll(); err != nil {
		t.Fatal(err)
	}
	newest := archivesIn(t, place)[0]
	link := func(from backupstore.File, cluster string, at time.Time) {
		if err := os.Link(filepath.Join(place, from.Name), filepath.Join(place, backupstore.Name(cluster, at))); err != nil {
			t.Fatal(err)
		}
	}
	link(earlier, earlier.Cluster, time.Now().AddDate(1, 0, 0))
	got := f.Want(t, cmdutil.ExitOK, "", "backup", "drill", "--backup-to", place, "-o", "json")
	if view := cmdtest.Decode[snapshotcmd.DrillView](t, got.Stdout); view.Archive != newest.Name || newest.Cluster == old.Cluster {
		t.Errorf("the drill took %s, want %s", view.Archive, newest.Name)
	}
	link(old, "00000000", old.At)
	if got := command(t, nil, "backup", "drill", "--backup-to", place); got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, "several clusters") {
		t.Errorf("beside another cluster: %+v", got)
	}
}

// Claim: restoring an archive on new machines restores the tokens, the access rules and their
// enforcement, although the archive contains no secret. Only an administrator can export tokens and
// rules. Repeating the restore does not bring back a revoked token.
func TestOperator_AccessInArchives(t *testing.T) {
	testutil.Long(t)
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	as := func(f *cmdtest.Cluster, who string, code int, args ...string) cmdtest.Result {
		t.Helper()
		return f.Want(t, code, "state", append(args, "--token-file", file(who))...)
	}
	old := cmdtest.StartCluster(t, 1)
	for who, role := range map[string][]string{"alice": {"admin"}, "bob": {"operate", "--everywhere"}, "ci": {"write", "crew"}} {
		old.Want(t, cmdutil.ExitOK, "", "token", "create", who, "--expires", "1d", "--save-token", file(who))
		old.Want(t, cmdutil.ExitOK, "", append([]string{"access", "grant", who}, role...)...)
	}
	as(old, "alice", cmdutil.ExitOK, "access", "enable")
	as(old, "ci", cmdutil.ExitOK, "state", "save", "crew/a")
	if got := as(old, "bob", cmdutil.ExitOK, "snapshot", "save", file("bob.hawser"), "--all-namespaces"); strings.Contains(got.Stdout, "3 tokens") || !strings.Contains(got.Stderr, "omits tokens") {
		t.Errorf("by the role operate: %+v", got)
	}
	if got := as(old, "alice", cmdutil.ExitOK, "snapshot", "save", file("part.hawser")); strings.Contains(got.Stdout, "3 tokens") {
		t.Errorf("of one namespace: %+v", got)
	}
	saved := cmdtest.Decode[snapshotcmd.SavedView](t, as(old, "alice", cmdutil.ExitOK, "backup", "now", "--backup-to", dir, "-o", "json").Stdout)
	archive, err := os.ReadFile(saved.File)
	if err != nil || saved.Tokens != 3 || saved.Rules != 3 || bytes.Contains(archive, []byte("hwt_")) {
		t.Fatalf("%+v, %v", saved, err)
	}
	old.Want(t, cmdutil.ExitOK, "", "backup", "drill", "--backup-to", dir)

	copied := cmdtest.StartCluster(t, 1)
	copied.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", saved.File, "--without-access")
	if got := copied.Want(t, cmdutil.ExitOK, "", "access", "list"); strings.Contains(got.Stdout, "alice") {
		t.Errorf("--without-access: %s", got.Stdout)
	}

	next := cmdtest.StartCluster(t, 1)
	next.Want(t, cmdutil.ExitOK, "", "token", "create", "admin", "--save-token", file("admin"))
	next.Want(t, cmdutil.ExitOK, "", "access", "grant", "admin", "admin")
	if got := next.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", saved.File, "--dry-run"); !strings.Contains(got.Stderr, "would enable access control") {
		t.Errorf("a dry run: %+v", got)
	}
	next.Want(t, cmdutil.ExitOK, "", "snapshot", "restore", saved.File, "--continues", "archive")
	if got := next.Hawser(t, "", "snapshot", "restore", saved.File); !strings.Contains(got.Stderr, "repeating it requires an administrator's token") {
		t.Errorf("a repeat without a token: %+v", got)
	}
	refused := func(what string, got cmdtest.Result) {
		t.Helper()
		if got.Code == cmdutil.ExitOK {
			t.Errorf("%s: %+v", what, got)
		}
	}
	refused("without a token", next.Hawser(t, "", "state", "restore", "crew/a"))
	refused("outside its prefix", next.Hawser(t, "x", "state", "save", "other", "--token-file", file("ci")))
	as(next, "ci", cmdutil.ExitOK, "state", "restore", "crew/a")
	revoked := strings.Fields(strings.Split(as(next, "admin", cmdutil.ExitOK, "token", "list", "ci").Stdout, "\n")[1])[0]
	as(next, "alice", cmdutil.ExitOK, "token", "revoke", revoked)
	as(next, "admin", cmdutil.ExitOK, "snapshot", "restore", saved.File)
	refused("revoked before a repeat", next.Hawser(t, "", "state", "restore", "crew/a", "--token-file", file("ci")))
}
