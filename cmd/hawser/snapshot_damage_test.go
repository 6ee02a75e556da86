// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/snapshot"
)

// corruptedItems returns the archive items of cmdtest.Crew. The given versions of researcher-7 have
// a wrong SHA-256, and are marked with the given version state.
func corruptedItems(t *testing.T, state hawser.VersionState, numbers ...uint64) [][]byte {
	t.Helper()
	items, agent := cmdtest.Items(cmdtest.Crew...), ""
	for i := range items {
		item, err := snapshot.ParseItem(items[i])
		if err != nil {
			t.Fatal(err)
		}
		switch item := item.(type) {
		case *snapshot.Agent:
			agent = item.ID.Name
		case *snapshot.Version:
			if agent == "researcher-7" && slices.Contains(numbers, item.Number) {
				item.SHA256[0] ^= 1
				item.State = state
				items[i] = snapshot.AppendItem(nil, item)
			}
		}
	}
	return items
}

// Claim: if the requested version is bad, restore and extract change nothing, and name the newest
// good version with the flags that select it.
func TestSnapshot_BadHead(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const nobody = "127.0.0.1:1"
	out := filepath.Join(t.TempDir(), "out")
	path := cmdtest.ArchiveOf(t, corruptedItems(t, hawser.VersionBad, 3))
	restore := []string{"snapshot", "restore", path, "--endpoints", nobody}
	const good = "the newest intact version in the archive is 2; use "
	for _, args := range [][]string{
		append(slices.Clone(restore), "--agent", "researcher-7"),
		append(slices.Clone(restore), "--agent", "researcher-7", "--version", "3"),
		append(slices.Clone(restore), "--prefix", "researcher-7"),
	} {
		got := want(t, cmdutil.ExitFailure, good+"--agent researcher-7 --version 2\n", args...)
		if !strings.Contains(got.Stderr, "nothing was restored") || !strings.Contains(got.Stderr, "marked as bad") || got.Stdout != "" {
			t.Errorf("%+v", got)
		}
	}
	want(t, cmdutil.ExitFailure, good+"--version 2\n", "snapshot", "extract", path, "researcher-7", "-f", out)
	if got := want(t, cmdutil.ExitFailure, good+"--version 2\n", "snapshot", "extract", path, "researcher-7", "-d", filepath.Dir(out)); got.Stdout != "" {
		t.Errorf("%+v", got)
	}
	if names := cmdtest.FilesIn(t, filepath.Dir(out)); len(names) != 0 {
		t.Errorf("files: %q", names)
	}
	want(t, cmdutil.ExitOK, "more notes", "snapshot", "extract", path, "researcher-7", "--version", "2", "-f", "-")

	path = cmdtest.ArchiveOf(t, corruptedItems(t, hawser.VersionBad, 1, 2, 3))
	want(t, cmdutil.ExitFailure, "the archive contains no intact version of this agent", "snapshot", "restore", path, "--agent", "researcher-7", "--endpoints", nobody)
}

// Claim: if a version does not match its hash and is not marked as bad, verify and a full restore
// name the version and suggest a workaround. The workaround succeeds. A version that is marked as
// bad causes no error.
func TestSnapshot_BadUnmarked(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	path := cmdtest.ArchiveOf(t, corruptedItems(t, hawser.VersionLive, 2))
	for _, verb := range []string{"verify", "restore"} {
		got := want(t, cmdutil.ExitFailure, "version 2 has SHA-256", "snapshot", verb, path)
		for _, words := range []string{"default/researcher-7", "--agent NAME", "--version N", "--prefix", "save a new archive"} {
			if !strings.Contains(got.Stderr, words) {
				t.Errorf("%s: %q is missing in %s", verb, words, got.Stderr)
			}
		}
	}
	if got := want(t, cmdutil.ExitFailure, "", "snapshot", "verify", path); strings.Count(got.Stdout, "default/researcher-7  2 ") != 1 {
		t.Error(got.Stdout)
	}
	for _, args := range [][]string{{"--prefix", "crew"}, {"--agent", "researcher-7"}, {"--agent", "researcher-7", "--version", "1"}} {
		args = append([]string{"snapshot", "restore", path, "--dry-run", "--endpoints", "127.0.0.1:1", "--timeout", "50ms"}, args...)
		want(t, cmdutil.ExitUnavailable, "", args...) // the archive passes its checks, and the command fails only because no cluster is running
	}
	want(t, cmdutil.ExitOK, "1 version already marked as bad", "snapshot", "verify", cmdtest.ArchiveOf(t, corruptedItems(t, hawser.VersionBad, 2)))
}

// hostileAgents has names that no cluster accepts.
var hostileAgents = []cmdtest.Agent{
	{Name: "../../evil", States: []string{"one"}},
	{Name: "/etc/evil", States: []string{"two"}},
	{Name: "a/../../evil", States: []string{"three"}},
	{Name: "crew/planner", States: []string{"plan one", "plan two"}},
	{Name: "x\u009b31m\u202e", States: []string{"four"}},
	{Name: "x\xff\x7f", States: []string{"five"}},
}

// Claim: malicious agent names in an archive are harmless. Extract writes nothing outside its
// directory, restore saves nothing under an invalid name, and no control sequence reaches the
// terminal.
func TestSnapshot_HostileNames(t *testing.T) {
	t.Parallel()
	path := cmdtest.ArchiveFile(t, hostileAgents...)
	dir := t.TempDir()
	out := filepath.Join(dir, "a", "b")
	for _, agent := range hostileAgents {
		if agent.Name == "crew/planner" {
			continue
		}
		want(t, cmdutil.ExitUsage, "agent name", "snapshot", "extract", path, agent.Name, "--all", "-d", out)
		want(t, cmdutil.ExitUsage, "agent name", "snapshot", "restore", path, "--agent", agent.Name, "--endpoints", "127.0.0.1:1")
	}
	if names := cmdtest.FilesIn(t, dir); len(names) != 0 {
		t.Errorf("files: %q", names)
	}
	for _, args := range [][]string{{"inspect", path}, {"diff", path, cmdtest.ArchiveFile(t, cmdtest.Crew...)}} {
		got := want(t, cmdutil.ExitOK, "evil", append([]string{"snapshot"}, args...)...)
		if strings.ContainsAny(got.Stdout+got.Stderr, "\u009b\u202e\x7f\x1b") || strings.Contains(got.Stdout, "\xff") {
			t.Errorf("%q", got.Stdout)
		}
	}
	want(t, cmdutil.ExitFailure, "a cluster would reject this item", "snapshot", "verify", path)
}

// Claim: if an archive is undamaged but violates the cluster's rules, verify fails. A restore
// rejects the archive before changing anything, so the cluster stays usable.
func TestSnapshotVerify_ByTheRulesOfTheRestore(t *testing.T) {
	t.Parallel()
	cluster := hawsertest.StartCluster(t, 1)
	for what, change := range map[string]func(snapshot.Item){
		"epoch": func(item snapshot.Item) {
			if agent, ok := item.(*snapshot.Agent); ok {
				agent.Epoch = 1 << 40
			}
		},
		"ahead": func(item snapshot.Item) {
			if version, ok := item.(*snapshot.Version); ok {
				version.CreatedAt = time.Now().Add(48 * time.Hour)
			}
		},
	} {
		items := cmdtest.Items(cmdtest.Crew...)
		for i, encoded := range items {
			item, err := snapshot.ParseItem(encoded)
			if err != nil {
				t.Fatal(err)
			}
			change(item)
			items[i] = snapshot.AppendItem(nil, item)
		}
		path := cmdtest.ArchiveOf(t, items)
		for _, command := range []string{"verify", "restore"} {
			got := piped(t, cluster, strings.NewReader(""), "snapshot", command, path)
			if got.Code != cmdutil.ExitFailure || !strings.Contains(got.Stderr, "a cluster would reject item") || !strings.Contains(got.Stderr, what) {
				t.Errorf("%s: %+v", command, got)
			}
		}
	}
	if got := piped(t, cluster, strings.NewReader("state"), "state", "save", "a"); got.Code != cmdutil.ExitOK {
		t.Errorf("%+v", got)
	}
}

// Claim: extract does not follow symbolic links at its output paths. Without --force it stops. With
// --force it replaces the links. The files that the links point to are unchanged.
func TestSnapshotExtract_FollowsNoLinks(t *testing.T) {
	path := cmdtest.ArchiveFile(t, cmdtest.Crew...)
	dir := t.TempDir()
	out, victim, fresh := filepath.Join(dir, "out"), filepath.Join(dir, "victim"), filepath.Join(dir, "fresh")
	if err := os.Mkdir(out, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(victim, []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, target := range map[string]string{
		"crew%2Fplanner@1": victim, "crew%2Fplanner@1.partial": victim, "crew%2Fplanner@2": fresh, "crew%2Fplanner@2.partial": "../fresh",
	} {
		if err := os.Symlink(target, filepath.Join(out, name)); err != nil {
			t.Fatal(err)
		}
	}
	extract := []string{"snapshot", "extract", path, "crew/planner", "--all", "-d", out}
	want(t, cmdutil.ExitFailure, "--force", extract...)
	want(t, cmdutil.ExitOK, "crew%2Fplanner@2", append(extract, "--force")...)
	cmdtest.WantFile(t, victim, "precious", 0o600)
	cmdtest.WantFile(t, filepath.Join(out, "crew%2Fplanner@1"), "plan one", 0o600)
	cmdtest.WantFile(t, filepath.Join(out, "crew%2Fplanner@2"), "plan two", 0o600)
	if names := cmdtest.FilesIn(t, dir); !slices.Equal(names, []string{"out", "victim"}) {
		t.Errorf("files: %q", names)
	}
	for _, name := range cmdtest.FilesIn(t, out) {
		if info, err := os.Lstat(filepath.Join(out, name)); err != nil || !info.Mode().IsRegular() {
			t.Errorf("%s: %v, %v", name, info.Mode(), err)
		}
	}
	link := filepath.Join(dir, "link")
	if err := os.Symlink(victim, link); err != nil {
		t.Fatal(err)
	}
	want(t, cmdutil.ExitFailure, "not a regular file", "snapshot", "extract", path, "crew/writer", "-f", link, "--force")
	cmdtest.WantFile(t, victim, "precious", 0o600)
}
