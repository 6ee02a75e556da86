// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/snapshotcmd"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: a manual backup is listed with the scheduled backups, and is a valid archive.
func TestBackup_NowAndList(t *testing.T) {
	t.Parallel()
	aged.Exempt(t, "the test counts the agents of all namespaces")
	c := hawsertest.StartCluster(t, 1)
	if _, err := c.Client().Agent("a").Save(t.Context(), []byte("x"), client.Overwrite()); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	env := map[string]string{"HAWSER_BACKUP_TO": dir, "HAWSER_ENDPOINTS": c.Endpoint(0)}
	saved := command(t, env, "backup", "now", "-o", "json")
	if saved.Code != cmdutil.ExitOK {
		t.Fatal(saved.Stderr)
	}
	listed := cmdtest.Decode[[]snapshotcmd.BackupView](t, command(t, env, "backup", "list", "-o", "json").Stdout)
	file := cmdtest.Decode[snapshotcmd.SavedView](t, saved.Stdout).File
	if len(listed) != 1 || filepath.Join(dir, listed[0].Name) != filepath.FromSlash(file) || !listed[0].Complete {
		t.Fatalf("listed %+v, saved %s", listed, file)
	}
	if table := command(t, env, "backup", "list").Stdout; !strings.Contains(table, listed[0].Name) {
		t.Error(table)
	}
	if got := command(t, nil, "snapshot", "verify", file); got.Code != cmdutil.ExitOK || !strings.HasPrefix(got.Stdout, "verified 1 agent with 1 version") {
		t.Errorf("%+v", got)
	}
}

// Claim: an archive with an expiry policy passes verification.
func TestBackup_PolicyOfALaterLevel(t *testing.T) {
	t.Parallel()
	env := map[string]string{"HAWSER_ENDPOINTS": hawsertest.StartCluster(t, 1).Endpoint(0)}
	file := filepath.Join(t.TempDir(), "all.hawser")
	for _, line := range [][]string{
		{"retention", "set", "kept/", "--keep-all", "--expire-after", "7d"}, {"snapshot", "save", file, "--all-namespaces"}, {"snapshot", "verify", file},
	} {
		if got := command(t, env, line...); got.Code != cmdutil.ExitOK {
			t.Fatalf("%q: %+v", line, got)
		}
	}
}

// Claim: a purge reports when the cluster's archives will no longer contain the agent. The audit
// log distinguishes a purge from a delete that can be undone.
func TestBackup_Purged(t *testing.T) {
	t.Parallel()
	place := backupstore.Directory(t.TempDir())
	c := hawsertest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
		cfg.Backup = cluster.Backup{To: place, Every: 6 * time.Hour, Keep: 30 * 24 * time.Hour}
	}))
	env := map[string]string{"HAWSER_ENDPOINTS": c.Endpoint(0)}
	for name, args := range map[string][]string{"kept": nil, "purged": {"--purge"}} {
		if _, err := c.Client().Agent(name).Save(t.Context(), []byte("x"), client.Overwrite()); err != nil {
			t.Fatal(err)
		}
		got := command(t, env, append([]string{"agent", "delete", name}, args...)...)
		if got.Code != cmdutil.ExitOK || strings.Contains(got.Stderr, "begins within 6h;") != (args != nil) {
			t.Errorf("%s: %+v", name, got)
		}
		trail := command(t, env, "audit", "--agent", name)
		if !strings.Contains(trail.Stdout, "delete agent") || strings.Contains(trail.Stdout, "for good") != (args != nil) {
			t.Errorf("%s: %+v", name, trail)
		}
	}
	for name, known := range map[string]bool{"kept": true, "nobody": false} { // "kept" is already deleted, and "nobody" never existed
		got := command(t, env, "agent", "delete", name, "--purge")
		if got.Code != cmdutil.ExitOK || strings.Contains(got.Stderr, "default/"+name+" was not found in the cluster") == known {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// Claim: invalid command lines are rejected with advice, and a missing directory is not created.
func TestBackup_Refused(t *testing.T) {
	t.Parallel()
	missing := filepath.Join(t.TempDir(), "missing")
	server := []string{"server", "--check", "--name", "n1", "--bootstrap-expect", "1", "--data-dir", filepath.Join(t.TempDir(), "d"), "--backup-to"}
	for words, args := range map[string][]string{
		"--backup-to is required":                                      {"backup", "list"},
		"no such file or directory":                                    {"backup", "list", "--backup-to", missing},
		"--backup-to " + missing + ": list archives":                   append(server, missing),
		"--backup-every 0s: must be at least":                          append(server, t.TempDir(), "--backup-every", "0s"),
		"--backup-keep 1h0m0s: must be at least":                       append(server, t.TempDir(), "--backup-keep", "1h"),
		"--backup-to: the bucket address must not contain credentials": {"backup", "list", "--backup-to", "s3://id:secret@backups"},
		`--backup-keep "soon": must be a duration`:                     append(server, t.TempDir(), "--backup-keep", "soon"),
	} {
		if got := command(t, nil, args...); got.Code == cmdutil.ExitOK || !strings.Contains(got.Stderr, words) {
			t.Errorf("%v: code %d, %q lacks %q", args, got.Code, got.Stderr, words)
		}
	}
	if got := command(t, nil, append(server, t.TempDir(), "--backup-every", "6", "--backup-keep", "30")...); strings.Count(got.Stderr, "must be a duration") != 2 {
		t.Errorf("two mistakes: %s", got.Stderr)
	}
}

// Claim: a backup drill restores the newest encrypted archive into a temporary cluster, and leaves
// no files behind. It reports the outcome through its exit code and through the metrics that the
// alert rules use.
func TestBackup_Drill(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	dir, temp := t.TempDir(), t.TempDir()
	key, metrics := filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "hawser.prom")
	f.Want(t, cmdutil.ExitOK, "", "secret", "generate", "-f", key)
	f.Want(t, cmdutil.ExitOK, "a plan", "state", "save", "crew/planner")
	f.Want(t, cmdutil.ExitOK, "", "agent", "fork", "crew/planner", "crew/fork")
	drill := func() cmdtest.Result {
		env := []string{"HAWSER_BACKUP_TO=" + dir, "HAWSER_ENCRYPTION_KEY_FILE=" + key, "TMPDIR=" + temp}
		return cmdtest.Execute(t, f.Bin, "", env, "backup", "drill", "--textfile", metrics, "-o", "json")
	}
	told := func(line string) {
		t.Helper()
		text, err := os.ReadFile(metrics)
		if err != nil || !strings.Contains("\n"+string(text), "\n"+line+"\n") {
			t.Errorf("%v: the metrics lack %s:\n%s", err, line, text)
		}
	}
	if got := drill(); got.Code != cmdutil.ExitFailure || !strings.Contains(got.Stderr, "contains no archive") {
		t.Errorf("without an archive: %+v", got)
	}
	told("hawser_backup_drill_success 0")

	f.Want(t, cmdutil.ExitOK, "", "backup", "now", "--backup-to", dir, "--encryption-key-file", key)
	got := drill()
	if view := cmdtest.Decode[snapshotcmd.DrillView](t, got.Stdout); got.Code != cmdutil.ExitOK || !view.OK || view.Agents != 2 || view.Versions != 2 || view.Seconds <= 0 {
		t.Errorf("%+v", got)
	}
	told("hawser_backup_drill_success 1")
	if left := cmdtest.FilesIn(t, temp); len(left) > 0 {
		t.Errorf("it leaves %q", left)
	}

	text, err := os.ReadFile(metrics)
	if err != nil {
		t.Fatal(err)
	}
	rules, err := os.ReadFile("../../deploy/hawser/files/hawser.rules.yaml")
	if err != nil {
		t.Fatal(err)
	}
	asked := regexp.MustCompile(`\bhawser_backup_drill_\w+`).FindAllString(string(rules), -1)
	if len(asked) == 0 {
		t.Error("no alert asks for a drill")
	}
	for _, name := range slices.Compact(asked) {
		if !strings.Contains(string(text), "\n"+name+" ") {
			t.Errorf("an alert asks for %s, which a drill does not write", name)
		}
	}
}
