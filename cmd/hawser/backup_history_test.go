// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/snapshotcmd"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// prints runs a command that must succeed, and print all of the given texts on stdout or stderr.
func (c *manualChain) prints(args []string, texts ...string) {
	c.t.Helper()
	got := command(c.t, c.env, args...)
	for _, text := range texts {
		if got.Code != cmdutil.ExitOK || !strings.Contains(got.Stdout+got.Stderr, text) {
			c.t.Errorf("%q did not print %q: %+v", args, text, got)
		}
	}
}

// Claim: a restore prints the time of its state, the backups and the kinds of data that it leaves out,
// and that it has checked its result.
func TestRestore_ReportsWhatItLeavesOut(t *testing.T) {
	t.Parallel()
	c := newManualChain(t)
	last := filepath.Base(c.files[3])
	c.prints([]string{"snapshot", "restore", c.files[0], "--agent", "crew/a"}, "without 3 later backups", last)
	c.prints([]string{"snapshot", "verify", c.dir, "--until", c.times[1].Format(time.RFC3339Nano)}, "without 2 later backups", "as of ")
	c.useNewCluster()
	c.prints([]string{"snapshot", "restore", c.files[1], "--dry-run"}, "without 2 later backups", "would restore", "not included: output streams, claims")
	view := cmdtest.Decode[struct {
		StateTime    time.Time `json:"state_time"`
		LaterBackups int       `json:"later_backups"`
		Compared     bool      `json:"compared"`
	}](t, c.run("snapshot", "restore", c.files[1], "-o", "json"))
	if !view.StateTime.After(c.times[0]) || view.StateTime.After(c.times[1]) || view.LaterBackups != 2 || !view.Compared {
		t.Errorf("%+v is not between %v and %v", view, c.times[0], c.times[1])
	}
	c.prints([]string{"snapshot", "restore", c.files[1]}, "already restored", "no data was changed")
}

// Claim: a restore and its dry run count what retention removes after its pause.
func TestRestore_AnnouncesRetention(t *testing.T) {
	t.Parallel()
	c := newManualChain(t)
	c.run("retention", "set", "crew", "--keep-all", "--expire-after", "1h")
	c.run("backup", "now", "--incremental")
	c.useNewCluster()
	for _, args := range [][]string{{"--dry-run"}, nil} {
		c.prints(append([]string{"snapshot", "restore", c.dir}, args...), "retention is paused until", "then removes 1 agent and 4 versions")
	}
}

// Claim: after a rehearsal, every command refuses to choose a history until --from-cluster names one. The
// restored cluster's own backups neither change a repeated restore nor pass for a check of it.
func TestRestore_ForkedHistory(t *testing.T) {
	t.Parallel()
	c := newManualChain(t)
	f, _ := backupstore.NewFile(filepath.Base(c.files[0]), 0)
	production := c.env["HAWSER_ENDPOINTS"]
	c.useNewCluster()
	restore := []string{"snapshot", "restore", c.dir, "--continues", "archive"}
	c.prints(restore, "checked: the cluster's data equals "+c.files[3])
	c.run("backup", "now")
	c.prints(restore, filepath.Base(c.files[3]))
	c.fails([]string{"snapshot", "restore", c.dir, "--until", time.Now().Format(time.RFC3339)}, "the cluster is in use")
	saved := filepath.Join(t.TempDir(), "copy.hawser")
	c.run("snapshot", "save", saved, "--all-namespaces")
	c.prints([]string{"snapshot", "diff", c.dir, saved}, "both sides come from the same cluster")

	c.env["HAWSER_ENDPOINTS"] = production
	c.fails([]string{"snapshot", "restore", c.dir, "--agent", "crew/a"}, "the history has forked")
	commandReading(t, "friday", c.env, "state", "save", "crew/a")
	c.prints([]string{"backup", "now", "--incremental"}, "the history has forked")
	for _, args := range [][]string{
		{"snapshot", "verify", c.dir},
		{"snapshot", "inspect", c.dir},
		{"snapshot", "extract", c.dir, "crew/a", "-f", "-"},
		{"snapshot", "diff", saved, c.dir},
		{"snapshot", "restore", c.dir, "--agent", "crew/a", "--dry-run"},
	} {
		c.fails(args, "the history has forked", "--from-cluster", f.Cluster)
		c.run(append(args, "--from-cluster", strings.ToUpper(f.Cluster))...)
	}
	c.fails([]string{"backup", "drill"}, "the history has forked")
	if got := command(t, c.env, "doctor", "--backups", c.dir); !strings.Contains(got.Stdout, "backup-forked") {
		t.Errorf("the doctor: %+v", got)
	}
	c.fails([]string{"snapshot", "verify", c.dir, "--from-cluster", ""}, "hex digits")
	if got := c.run("snapshot", "extract", c.dir, "crew/a", "-f", "-", "--from-cluster", f.Cluster); got != "friday" {
		t.Errorf("production has %q", got)
	}
}

// Claim: "backup now" changes the key of a location only if it also has the old key, and "backup list"
// shows the key of each archive.
func TestBackup_OneKey(t *testing.T) {
	t.Parallel()
	c := newManualChain(t)
	old, next := c.env["HAWSER_ENCRYPTION_KEY_FILE"], filepath.Join(t.TempDir(), "next")
	c.run("secret", "generate", "-f", next)
	listed := cmdtest.Decode[[]snapshotcmd.BackupView](t, c.run("backup", "list", "-o", "json"))
	key := listed[len(listed)-1].EncryptionKey
	c.prints([]string{"backup", "list"}, filepath.Base(c.files[0])+" (key "+key+")")
	for _, args := range [][]string{{"backup", "now"}, {"backup", "now", "--incremental"}} {
		delete(c.env, "HAWSER_ENCRYPTION_KEY_FILE")
		c.fails(args, "provide key "+key)
		c.env["HAWSER_ENCRYPTION_KEY_FILE"] = next
		c.fails(args, "provide key "+key)
	}
	if files := cmdtest.FilesIn(t, c.dir); len(files) != len(c.files) {
		t.Errorf("the location has %q", files)
	}
	var both []byte
	for _, path := range []string{next, old} {
		text, err := os.ReadFile(path)
		cmdtest.NoError(t, err)
		both = append(append(both, text...), '\n')
	}
	cmdtest.NoError(t, os.WriteFile(next, both, 0o600))
	c.cluster.Eventually("a second with a free name", func() error {
		if got := command(t, c.env, "backup", "now", "--incremental"); got.Code != cmdutil.ExitOK {
			return errors.New(got.Stderr)
		}
		return nil
	})
	listed = cmdtest.Decode[[]snapshotcmd.BackupView](t, c.run("backup", "list", "-o", "json"))
	if !slices.ContainsFunc(listed, func(v snapshotcmd.BackupView) bool { return v.EncryptionKey != "" && v.EncryptionKey != key }) {
		t.Errorf("after the rotation: %+v", listed)
	}
}

// Claim: a caller below the role admin cannot start a chain, but can continue one. A restore of that
// caller's own archive reports the missing tokens.
func TestBackup_OneScope(t *testing.T) {
	t.Parallel()
	c := newManualChain(t)
	tokens := t.TempDir()
	for who, role := range map[string][]string{"root": {"admin"}, "oncall": {"operate", "--everywhere"}} {
		c.run("token", "create", who, "--save-token", filepath.Join(tokens, who))
		c.run(append([]string{"access", "grant", who}, role...)...)
	}
	c.env["HAWSER_TOKEN_FILE"] = filepath.Join(tokens, "root")
	c.run("access", "enable")
	c.run("backup", "now", "--incremental")
	c.env["HAWSER_TOKEN_FILE"] = filepath.Join(tokens, "oncall")
	c.run("agent", "delete", "other-v1")
	c.prints([]string{"backup", "now", "--incremental"}, "saved the changes")
	empty := t.TempDir()
	for _, args := range [][]string{{"backup", "now", "--backup-to", empty}, {"backup", "now", "--backup-to", empty, "--incremental"}} {
		c.fails(args, "needs the role admin")
	}
	if files := cmdtest.FilesIn(t, empty); len(files) > 0 {
		t.Errorf("the location has %q", files)
	}
	own := filepath.Join(t.TempDir(), "own.hawser")
	c.run("snapshot", "save", own, "--all-namespaces")
	delete(c.env, "HAWSER_TOKEN_FILE")
	c.useNewCluster()
	c.prints([]string{"snapshot", "restore", own}, "open to everyone", "not included: tokens and access rules")
}

// Claim: a purge changes no file's key, and does not encrypt an unencrypted location.
func TestPurge_KeepsKeys(t *testing.T) {
	t.Parallel()
	c := newManualChain(t)
	both, plain := filepath.Join(t.TempDir(), "both"), t.TempDir()
	c.run("secret", "generate", "-f", both)
	old := c.env["HAWSER_ENCRYPTION_KEY_FILE"]
	first, err := os.ReadFile(both)
	cmdtest.NoError(t, err)
	second, err := os.ReadFile(old)
	cmdtest.NoError(t, errors.Join(err, os.WriteFile(both, slices.Concat(first, []byte("\n"), second), 0o600)))
	c.run("snapshot", "purge", c.dir, "crew/a", "--encryption-key-file", both)
	c.run("snapshot", "verify", c.dir)

	delete(c.env, "HAWSER_ENCRYPTION_KEY_FILE")
	file := cmdtest.Decode[snapshotcmd.SavedView](t, c.run("backup", "now", "--backup-to", plain, "-o", "json")).File
	c.run("snapshot", "purge", file, "other-v1", "--encryption-key-file", old)
	c.run("snapshot", "purge", plain, "crew/a", "--encryption-key-file", old)
	c.run("snapshot", "verify", plain)
}
