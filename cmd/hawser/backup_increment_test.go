// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/snapshotcmd"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// manualChain is a cluster with an encrypted chain: an archive and three increments. The agent crew/a
// has the state "v0" in the archive, and "vN" in increment N.
type manualChain struct {
	t       *testing.T
	cluster *hawsertest.Cluster
	dir     string
	env     map[string]string
	files   []string
	// times holds the cluster time just after each backup file was written.
	times []time.Time
}

func newManualChain(t *testing.T) *manualChain {
	t.Helper()
	c := &manualChain{t: t, cluster: hawsertest.StartCluster(t, 1), dir: t.TempDir()}
	key := filepath.Join(t.TempDir(), "key")
	c.run("secret", "generate", "-f", key)
	c.env = map[string]string{"HAWSER_BACKUP_TO": c.dir, "HAWSER_ENDPOINTS": c.cluster.Endpoint(0), "HAWSER_ENCRYPTION_KEY_FILE": key}
	for i, state := range []string{"v0", "v1", "v2", "v3"} {
		for _, name := range []string{"crew/a", "other-" + state} {
			if _, err := c.cluster.Client().Agent(name).Save(t.Context(), []byte(state), client.Overwrite()); err != nil {
				t.Fatal(err)
			}
		}
		if i == 2 {
			c.run("agent", "delete", "other-v0")
			c.run("retention", "set", "crew", "--keep-all", "--expire-finished-after", "7d")
			c.run("access", "grant", "reader", "read", "--everywhere")
		}
		saved := cmdtest.Decode[snapshotcmd.SavedView](t, c.run("backup", "now", "--incremental", "-o", "json"))
		status, err := c.cluster.Client().Cluster().Status(t.Context())
		if err != nil || saved.Incremental != (i > 0) {
			t.Fatalf("backup %d is %+v: %v", i, saved, err)
		}
		c.files, c.times = append(c.files, saved.File), append(c.times, status.MachineTime)
	}
	return c
}

// useNewCluster directs the following commands to a new, empty cluster.
func (c *manualChain) useNewCluster() {
	c.t.Helper()
	aged.Exempt(c.t, "a full restore needs a new cluster")
	c.env["HAWSER_ENDPOINTS"] = hawsertest.StartCluster(c.t, 1).Endpoint(0)
}

// run runs a command that must succeed, and returns its output.
func (c *manualChain) run(args ...string) string {
	c.t.Helper()
	got := command(c.t, c.env, args...)
	if got.Code != cmdutil.ExitOK {
		c.t.Fatalf("%q: %+v", args, got)
	}
	return got.Stdout
}

// fails runs a command that must fail with all of the given texts.
func (c *manualChain) fails(args []string, texts ...string) {
	c.t.Helper()
	got := command(c.t, c.env, args...)
	for _, text := range texts {
		if got.Code == cmdutil.ExitOK || !strings.Contains(got.Stderr, text) {
			c.t.Errorf("%q did not fail with %q: %+v", args, text, got)
		}
	}
}

// Claim: the snapshot commands read a chain at any increment, chosen by file or by time.
func TestIncrements_Commands(t *testing.T) {
	t.Parallel()
	c := newManualChain(t)
	for want, args := range map[string][]string{
		"v0": {c.dir, "--until", c.times[0].Format(time.RFC3339Nano)}, "v1": {c.files[1]},
		"v2": {c.files[0], "--until", c.times[2].Format(time.RFC3339Nano)}, "v3": {c.dir},
	} {
		if got := c.run(append([]string{"snapshot", "extract", args[0], "crew/a", "-f", "-"}, args[1:]...)...); got != want {
			t.Errorf("%q has %q, want %q", args, got, want)
		}
	}
	full := filepath.Join(t.TempDir(), "full.hawser")
	c.run("snapshot", "save", full, "--all-namespaces")
	verified := fmt.Sprintf("verified %d agents (and 1 deleted) with %d versions and 1 rule", aged.TotalAgents(4), aged.TotalVersions(7))
	for want, args := range map[string][]string{
		verified:                        {"snapshot", "verify", c.dir},
		"0 added, 0 removed, 0 changed": {"snapshot", "diff", full, c.dir},
		"1 added, 1 removed, 1 changed": {"snapshot", "diff", c.files[1], c.files[2]},
		"default/other-v3":              {"snapshot", "inspect", c.files[3]},
		`"format": 7`:                   {"snapshot", "inspect", full, "-o", "json"},
		filepath.Base(c.files[2]):       {"backup", "list"},
		"nothing has changed since":     {"backup", "now", "--incremental"},
	} {
		if got := c.run(args...); !strings.Contains(got, want) {
			t.Errorf("%q lacks %q: %s", args, want, got)
		}
	}
	c.run("snapshot", "restore", c.files[1], "--agent", "crew/a")
	if got := c.run("state", "restore", "crew/a", "-f", "-"); got != "v1" {
		t.Errorf("the agent has %q", got)
	}
	c.useNewCluster()
	for range 2 { // the repeated restore must recognize the same archive
		c.run("snapshot", "restore", c.files[2])
	}
	if got := c.run("state", "restore", "crew/a", "-f", "-") + c.run("retention", "show", "crew/a"); !strings.HasPrefix(got, "v2") || !strings.Contains(got, "finished") {
		t.Errorf("the new cluster has %q", got)
	}
	delete(c.env, "HAWSER_ENCRYPTION_KEY_FILE")
	c.fails([]string{"snapshot", "verify", c.files[1]}, "provide key")
	c.env["HAWSER_ENDPOINTS"] = c.cluster.Endpoint(0)
	c.fails([]string{"backup", "now", "--incremental"}, "provide key")
}

// Claim: the largest result of an effect survives an increment, a partial restore and a full restore.
func TestIncrements_LargestEffectResult(t *testing.T) {
	t.Parallel()
	c := newManualChain(t)
	result := strings.Repeat("rope ", hawser.MaxLongEffectResult/5) + "."
	_, err := c.cluster.Client().Agent("crew/a").Effect(t.Context(), "read", hawser.OnUnknownAsk, func(context.Context, string) ([]byte, error) {
		return []byte(result), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	check := func(agent string) {
		t.Helper()
		if got := c.run("effect", "run", agent, "read", "--", "false"); got != result {
			t.Errorf("%s has a wrong result of %d bytes", agent, len(got))
		}
	}
	c.run("backup", "now", "--incremental")
	c.run("snapshot", "restore", c.dir, "--agent", "crew/a", "--as", "copy")
	check("copy")
	c.useNewCluster()
	c.run("snapshot", "restore", c.dir)
	check("crew/a")
}

// Claim: a command names a damaged or missing increment, and the last good backup. The next increment
// repairs the chain.
func TestIncrements_Broken(t *testing.T) {
	t.Parallel()
	c := newManualChain(t)
	verify, lastGood := []string{"snapshot", "verify", c.dir}, "the last good backup is "+filepath.Base(c.files[1])
	file, err := os.ReadFile(c.files[2])
	if err != nil {
		t.Fatal(err)
	}
	file[len(file)-30]++
	if err := os.WriteFile(c.files[2], file, 0o600); err != nil {
		t.Fatal(err)
	}
	c.fails(verify, filepath.Base(c.files[2]), lastGood, "pass "+c.files[1]+" to")
	c.fails([]string{"snapshot", "purge", c.dir, "other-v3"}, filepath.Base(c.files[2]), "all other backups")
	c.fails([]string{"snapshot", "restore", c.files[2]}, filepath.Base(c.files[2]), lastGood)
	if err := os.Remove(c.files[2]); err != nil {
		t.Fatal(err)
	}
	c.fails(verify, "missing between "+filepath.Base(c.files[1])+" and "+strings.TrimSuffix(filepath.Base(c.files[3]), ".increment"), lastGood)
	c.run("snapshot", "verify", c.files[1])
	c.run("backup", "now", "--incremental")
	c.run(verify...)
	if err := os.Remove(c.files[0]); err != nil {
		t.Fatal(err)
	}
	c.fails([]string{"snapshot", "verify", c.files[1]}, "contains no full archive")
}

// Claim: "backup now --incremental" replaces a damaged last increment instead of continuing it.
func TestIncrements_DamagedLast(t *testing.T) {
	t.Parallel()
	for _, isEncrypted := range []bool{true, false} { // truncation makes the header unreadable only if the file is encrypted
		c := newManualChain(t)
		last := c.files[3]
		if !isEncrypted {
			delete(c.env, "HAWSER_ENCRYPTION_KEY_FILE")
			c.env["HAWSER_BACKUP_TO"] = t.TempDir()
			c.run("backup", "now")
			c.run("agent", "delete", "other-v2")
			last = cmdtest.Decode[snapshotcmd.SavedView](t, c.run("backup", "now", "--incremental", "-o", "json")).File
		}
		info, err := os.Stat(last)
		cmdtest.NoError(t, err)
		cmdtest.NoError(t, os.Truncate(last, info.Size()-10))
		c.fails([]string{"snapshot", "verify", filepath.Dir(last)}, filepath.Base(last))
		c.run("agent", "delete", "other-v1")
		c.run("backup", "now", "--incremental")
		if got := c.run("snapshot", "extract", filepath.Dir(last), "crew/a", "-f", "-"); got != "v3" {
			t.Errorf("the agent has %q", got)
		}
	}
}

// Claim: "backup list" marks the increment after a missing backup, wherever that backup was in the chain.
func TestIncrements_ListMarksGaps(t *testing.T) {
	t.Parallel()
	c := newManualChain(t)
	delete(c.env, "HAWSER_ENCRYPTION_KEY_FILE")
	dir := t.TempDir()
	c.env["HAWSER_BACKUP_TO"] = dir
	var files []string
	for i := range 4 {
		_, err := c.cluster.Client().Agent("crew/a").Save(t.Context(), []byte{byte(i)}, client.Overwrite())
		cmdtest.NoError(t, err)
		files = append(files, cmdtest.Decode[snapshotcmd.SavedView](t, c.run("backup", "now", "--incremental", "-o", "json")).File)
	}
	for i, missing := range files {
		cmdtest.NoError(t, os.Rename(missing, missing+".moved"))
		for _, v := range cmdtest.Decode[[]snapshotcmd.BackupView](t, c.run("backup", "list", "-o", "json")) {
			if want := i+1 < len(files) && v.Name == filepath.Base(files[i+1]); v.AfterGap != want {
				t.Errorf("without %s, got %+v", missing, v)
			}
		}
		cmdtest.NoError(t, os.Rename(missing+".moved", missing))
	}
}

// Claim: a restore suggests --continues only if the archive contains the whole cluster.
func TestRestore_SuggestsContinues(t *testing.T) {
	t.Parallel()
	c := newManualChain(t)
	namespace := filepath.Join(t.TempDir(), "namespace.hawser")
	c.run("snapshot", "save", namespace)
	for file, want := range map[string]bool{c.files[1]: true, namespace: false} {
		c.useNewCluster()
		if got := command(t, c.env, "snapshot", "restore", file); got.Code != cmdutil.ExitOK || strings.Contains(got.Stderr, "--continues") != want {
			t.Errorf("%s: %+v", file, got)
		}
	}
}

// Claim: "snapshot purge" removes an agent from all archives and increments in a backup directory,
// and the backups are still valid afterward.
func TestIncrements_PurgeCommand(t *testing.T) {
	t.Parallel()
	c := newManualChain(t)
	if got := c.run("snapshot", "purge", c.dir, "crew/a"); !strings.Contains(got, "from 4 files") {
		t.Error(got)
	}
	if got := c.run("snapshot", "verify", c.dir); !strings.Contains(got, fmt.Sprintf("verified %d agents", aged.TotalAgents(3))) {
		t.Error(got)
	}
	c.fails([]string{"snapshot", "purge", c.dir, "crew/a"}, "no backup in")
	c.fails([]string{"snapshot", "purge", c.dir, "other-v1", "misspelled"}, "misspelled", "purged only 1 agent")
}

// Claim: a purge of only the archive of a chain warns that the increments still contain the agent.
func TestIncrements_PurgeOfArchiveWarns(t *testing.T) {
	t.Parallel()
	c := newManualChain(t)
	if got := command(t, c.env, "snapshot", "purge", c.files[0], "crew/a"); got.Code != cmdutil.ExitOK || !strings.Contains(got.Stderr, "were not purged") {
		t.Errorf("%+v", got)
	}
}

// Claim: the commands never choose a backup that the user may not have meant. A cluster whose data is
// only in increments counts as a second cluster, and an empty --until is an error.
func TestIncrements_AmbiguousChoice(t *testing.T) {
	t.Parallel()
	c := newManualChain(t)
	c.fails([]string{"snapshot", "restore", c.dir, "--agent", "crew/a", "--until", ""}, "must not be empty")
	aged.Exempt(t, "the second cluster's first archive must be empty")
	second := hawsertest.StartCluster(t, 1)
	c.env["HAWSER_ENDPOINTS"] = second.Endpoint(0)
	c.run("backup", "now")
	c.run("snapshot", "verify", c.dir)
	if _, err := second.Client().Agent("new").Save(t.Context(), []byte("state")); err != nil {
		t.Fatal(err)
	}
	c.run("backup", "now", "--incremental")
	c.fails([]string{"snapshot", "verify", c.dir}, "several clusters")
}
