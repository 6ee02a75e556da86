// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/snapshotcmd"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/proc/freeport"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// want runs a command line, and fails the test unless it exits with code and prints words.
func want(t *testing.T, code int, words string, args ...string) cmdtest.Result {
	t.Helper()
	ports, err := freeport.Take(1) // no cluster listens here, so the test cannot reach a developer's own cluster
	if err != nil {
		t.Fatal(err)
	}
	got := command(t, map[string]string{"HAWSER_ENDPOINTS": fmt.Sprint("127.0.0.1:", ports[0]), "HAWSER_TIMEOUT": "1s"}, args...)
	if got.Code != code || !strings.Contains(got.Stdout+got.Stderr, words) {
		t.Fatalf("hawser %s: code %d, want %d and %q\nstdout: %s\nstderr: %s", strings.Join(args, " "), got.Code, code, words, got.Stdout, got.Stderr)
	}
	return got
}

// Claim: inspect shows an archive's contents, as a table and as JSON with stable keys, and a prefix
// selects whole segments.
func TestSnapshotInspect(t *testing.T) {
	t.Parallel()
	path := cmdtest.ArchiveFile(t, cmdtest.Crew...)
	got := want(t, cmdutil.ExitOK, "researcher-7", "snapshot", "inspect", path)
	golden(t, "inspect.txt", got.Stdout)
	view := cmdtest.Decode[struct {
		snapshotcmd.ArchiveView
		Agents []snapshotcmd.EntryView
	}](t, want(t, cmdutil.ExitOK, "", "snapshot", "inspect", path, "-o", "json").Stdout)
	if view.Totals.Agents != 3 || view.Totals.Versions != 6 || view.Revision != 42 || len(view.Agents) != 3 ||
		view.Agents[0].Agent != "crew/planner" || view.Agents[2].Version != 3 || view.Agents[2].ContentBytes != 5+10+1100 {
		t.Errorf("%+v", view)
	}
	view = cmdtest.Decode[struct {
		snapshotcmd.ArchiveView
		Agents []snapshotcmd.EntryView
	}](t, want(t, cmdutil.ExitOK, "", "snapshot", "inspect", path, "crew", "-o", "json").Stdout)
	if len(view.Agents) != 2 || view.Totals.Agents != 3 {
		t.Errorf("%+v", view.Agents)
	}
	view = cmdtest.Decode[struct {
		snapshotcmd.ArchiveView
		Agents []snapshotcmd.EntryView
	}](t, want(t, cmdutil.ExitNotFound, `agents below "default/none": not found`, "snapshot", "inspect", path, "none", "-o", "json").Stdout)
	if view.Agents == nil || len(view.Agents) != 0 {
		t.Errorf("%+v", view.Agents)
	}
	if cut := want(t, cmdutil.ExitOK, "showing only the first 2", "snapshot", "inspect", path, "--limit", "2"); strings.Contains(cut.Stdout, "researcher-7") {
		t.Error(cut.Stdout)
	}
	want(t, cmdutil.ExitNotFound, "\"hawser snapshot inspect FILE\" lists all", "snapshot", "inspect", path, "--namespace", "other")
	want(t, cmdutil.ExitOK, "agents", "snapshot", "inspect", cmdtest.ArchiveFile(t))
}

// Claim: a list that is longer than one batch of rows is complete, in both formats.
func TestSnapshotInspect_Long(t *testing.T) {
	t.Parallel()
	var many []cmdtest.Agent
	for i := range 2*cmdutil.RowsPerBatch + 10 {
		many = append(many, cmdtest.Agent{Name: fmt.Sprintf("agent-%06d", i), States: []string{"x"}})
	}
	path := cmdtest.ArchiveFile(t, many...)
	text := want(t, cmdutil.ExitOK, "", "snapshot", "inspect", path, "--limit", "0").Stdout
	if n := strings.Count(text, "default/agent-"); n != len(many) {
		t.Errorf("%d rows of %d", n, len(many))
	}
	view := cmdtest.Decode[struct{ Agents []snapshotcmd.EntryView }](t, want(t, cmdutil.ExitOK, "", "snapshot", "inspect", path, "--limit", "0", "-o", "json").Stdout)
	if len(view.Agents) != len(many) {
		t.Errorf("%d agents of %d", len(view.Agents), len(many))
	}
}

// Claim: verify reports success, or names the damage and exits with code 1.
func TestSnapshotVerify(t *testing.T) {
	t.Parallel()
	path := cmdtest.ArchiveFile(t, cmdtest.Crew...)
	want(t, cmdutil.ExitOK, "verified 3 agents with 6 versions", "snapshot", "verify", path)
	view := cmdtest.Decode[snapshotcmd.ReportView](t, want(t, cmdutil.ExitOK, "", "snapshot", "verify", path, "-o", "json").Stdout)
	if !view.OK || view.First != nil || view.Bad == nil || !view.SHA256OK {
		t.Errorf("%+v", view)
	}
	file, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	at := bytes.Index(file, []byte("more notes"))
	if at < 0 {
		at = bytes.Index(file, []byte("notes"))
	}
	file[at] ^= 1
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	got := want(t, cmdutil.ExitFailure, "at offset", "snapshot", "verify", path)
	if !strings.Contains(got.Stdout, "default/researcher-7") || strings.Contains(got.Stdout, "crew") || !strings.Contains(got.Stderr, path) {
		t.Errorf("%+v", got)
	}
	broken := cmdtest.Decode[snapshotcmd.ReportView](t, want(t, cmdutil.ExitFailure, "", "snapshot", "verify", path, "-o", "json").Stdout)
	if broken.OK || broken.First == nil || broken.First.Agent != "default/researcher-7" || len(broken.Bad) == 0 {
		t.Errorf("%+v", broken)
	}
	// Undamaged agents can still be extracted.
	want(t, cmdutil.ExitOK, "a draft", "snapshot", "extract", path, "crew/writer", "-f", "-")
	want(t, cmdutil.ExitFailure, "offset", "snapshot", "restore", path, "--agent", "researcher-7")
}

// Claim: a file that is missing, truncated or not an archive gives an error that states the cause,
// and no partial result.
func TestSnapshot_NoArchive(t *testing.T) {
	path := cmdtest.ArchiveFile(t, cmdtest.Crew...)
	file, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	cut := filepath.Join(dir, "cut.hawser")
	if err := os.WriteFile(cut, file[:len(file)-20], 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"inspect", cut},
		{"verify", cut},
		{"extract", cut, "crew/writer", "-d", filepath.Join(dir, "out")},
		{"diff", path, cut},
		{"restore", cut},
		{"restore", cut, "--prefix", "crew"},
	} {
		got := want(t, cmdutil.ExitFailure, "it was truncated", append([]string{"snapshot"}, args...)...)
		if got.Stdout != "" {
			t.Errorf("%q printed %q", args, got.Stdout)
		}
	}
	want(t, cmdutil.ExitFailure, "no such file", "snapshot", "inspect", filepath.Join(dir, "none"))
	want(t, cmdutil.ExitFailure, "contains no archive", "snapshot", "inspect", dir)
	if names := cmdtest.FilesIn(t, dir); !slices.Equal(names, []string{"cut.hawser"}) {
		t.Errorf("files: %q", names)
	}
}

// Claim: extract writes the requested versions byte for byte, and replaces no file without --force.
func TestSnapshotExtract(t *testing.T) {
	t.Parallel()
	path, dir := cmdtest.ArchiveFile(t, cmdtest.Crew...), t.TempDir()
	out := filepath.Join(dir, "states")
	want(t, cmdutil.ExitOK, "crew%2Fplanner@2", "snapshot", "extract", path, "crew/planner", "-d", out)
	cmdtest.WantFile(t, filepath.Join(out, "crew%2Fplanner@2"), "plan two", 0o600)
	got := want(t, cmdutil.ExitFailure, "--force", "snapshot", "extract", path, "crew/planner", "-d", out, "--all")
	if strings.Contains(got.Stdout, "@2") {
		t.Error(got.Stdout)
	}
	want(t, cmdutil.ExitOK, "crew%2Fplanner@1", "snapshot", "extract", path, "crew/planner", "-d", out, "--all", "--force")
	if names := cmdtest.FilesIn(t, out); !slices.Equal(names, []string{"crew%2Fplanner@1", "crew%2Fplanner@2"}) {
		t.Errorf("files: %q", names)
	}
	file := filepath.Join(dir, "state")
	want(t, cmdutil.ExitOK, "", "snapshot", "extract", path, "researcher-7", "--version", "2", "-f", file)
	cmdtest.WantFile(t, file, "more notes", 0o600)
	want(t, cmdutil.ExitFailure, "exists", "snapshot", "extract", path, "researcher-7", "-f", file)
	if got := want(t, cmdutil.ExitOK, "", "snapshot", "extract", path, "researcher-7", "--version", "1", "-f", "-"); got.Stdout != "notes" {
		t.Errorf("%q", got.Stdout)
	}
	want(t, cmdutil.ExitNotFound, "not in this archive", "snapshot", "extract", path, "nobody", "-f", "-")
	want(t, cmdutil.ExitNotFound, "not in this archive", "snapshot", "extract", path, "researcher-7", "--version", "9", "-f", "-")
	want(t, cmdutil.ExitUsage, "specify exactly one of", "snapshot", "extract", path, "researcher-7")
	want(t, cmdutil.ExitUsage, "--all requires", "snapshot", "extract", path, "researcher-7", "--all", "-f", "-")
}

// Claim: diff reports added, removed and changed agents.
func TestSnapshotDiff(t *testing.T) {
	t.Parallel()
	from := cmdtest.ArchiveFile(t, cmdtest.Crew...)
	to := cmdtest.ArchiveFile(t, cmdtest.Crew[0], cmdtest.Agent{Name: "new", States: []string{"x"}}, cmdtest.Agent{Name: "researcher-7", States: []string{"notes", "more notes", "other"}})
	got := want(t, cmdutil.ExitOK, "1 added, 1 removed, 1 changed", "snapshot", "diff", from, to)
	for _, line := range []string{"removed  default/crew/writer   1", "added    default/new                1", "changed  default/researcher-7  3    3"} {
		if !strings.Contains(got.Stdout, line) {
			t.Errorf("%q is missing in\n%s", line, got.Stdout)
		}
	}
	want(t, cmdutil.ExitOK, "0 added, 0 removed, 0 changed", "snapshot", "diff", from, from)
	want(t, cmdutil.ExitOK, "not compared: older versions", "snapshot", "diff", from, to, "crew/planner", "--exit-code")
	want(t, cmdutil.ExitOK, `"not_compared"`, "snapshot", "diff", from, to, "-o", "json")
	want(t, cmdutil.ExitFailure, "0 added, 1 removed, 0 changed", "snapshot", "diff", from, to, "default/crew/writer", "--exit-code")
	want(t, cmdutil.ExitNotFound, "none found", "snapshot", "diff", from, to, "cre", "--exit-code")
	view := cmdtest.Decode[struct {
		From    string
		Changes []snapshotcmd.ChangeView
	}](t, want(t, cmdutil.ExitOK, "", "snapshot", "diff", from, to, "-o", "json").Stdout)
	if view.From != from || len(view.Changes) != 3 || view.Changes[0] != (snapshotcmd.ChangeView{Change: "removed", Namespace: "default", Agent: "crew/writer", OldVersion: 1}) {
		t.Errorf("%+v", view)
	}
}

// Claim: a save warns if its prefix matches no agent.
func TestSnapshotSave_WarnsOfEmptyArchive(t *testing.T) {
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	_, err := c.Client().Agent("a").Save(t.Context(), []byte("x"), client.Overwrite())
	cmdtest.NoError(t, err)
	typo := command(t, nil, "snapshot", "save", filepath.Join(t.TempDir(), "typo"), "--prefix", "b", "--endpoints", c.Endpoint(0))
	if typo.Code != cmdutil.ExitOK || !strings.Contains(typo.Stderr, "the archive contains no agents") {
		t.Errorf("an archive of nothing: %+v", typo)
	}
}

// Claim: invalid command lines are usage errors, before any call or write.
func TestSnapshot_Usage(t *testing.T) {
	t.Parallel()
	path := cmdtest.ArchiveFile(t, cmdtest.Crew...)
	for _, args := range [][]string{
		{"save", "x", "--all-namespaces", "--prefix", "crew"},
		{"save", "x", "--prefix", "crew//x"},
		{"diff", "-", "-"},
		{"sizes", path, "--sort", "age"},
		{"sizes", path, "--by", "age"},
		{"agent", "list", path, "--deleted", "--tag", "a"},
		{"state", "get", path, "researcher-7", "--at", ""},
		{"state", "get", path, "researcher-7", "--at", "2999-01-01T00:00:00Z"},
		{"state", "get", path, "researcher-7@1", "--at", "14:00"},
		{"extract", path, "researcher-7", "--all", "-d", t.TempDir(), "--at", "14:00"},
		{"restore", path, "--agent", "a", "--prefix", "crew"},
		{"restore", path, "--version", "3"},
		{"restore", path, "--as", "b"},
		{"restore", path, "--prefix", ""},
		{"inspect", path, "../x"},
		{"extract", path, "../x", "-f", "-"},
	} {
		want(t, cmdutil.ExitUsage, "hawser: ", append([]string{"snapshot"}, args...)...)
	}
	want(t, cmdutil.ExitNotFound, "none found in the archive", "snapshot", "restore", path, "--prefix", "none")
	want(t, cmdutil.ExitNotFound, "not in this archive", "snapshot", "restore", path, "--agent", "none")
	want(t, cmdutil.ExitNotFound, "not in this archive", "snapshot", "restore", path, "--agent", "crew/writer", "--version", "4")
}

// Claim: "snapshot purge" replaces a file with a copy that lacks the named agents, encrypted if a
// key is given. If it fails, the file is unchanged, and no other file is left.
func TestSnapshotPurge(t *testing.T) {
	t.Parallel()
	file := cmdtest.ArchiveFile(t, cmdtest.Crew...)
	before, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	unchanged := func() {
		t.Helper()
		if after, err := os.ReadFile(file); err != nil || !bytes.Equal(before, after) {
			t.Errorf("the archive has changed: %v", err)
		}
		if left := cmdtest.FilesIn(t, filepath.Dir(file)); len(left) != 1 {
			t.Errorf("left: %q", left)
		}
	}
	want(t, cmdutil.ExitNotFound, "the agent is not in this archive", "snapshot", "purge", file, "researcher-7", "nobody")
	want(t, cmdutil.ExitNotFound, "the agent is not in this archive", "snapshot", "purge", file, "researcher-7", "--namespace", "research")
	want(t, cmdutil.ExitUsage, "", "snapshot", "purge", file)
	unchanged()

	if err := os.Chmod(file, 0o640); err != nil {
		t.Fatal(err)
	}
	want(t, cmdutil.ExitOK, "purged 2 agents; "+file+" now contains 1 agent", "snapshot", "purge", file, "researcher-7", "crew/planner", "researcher-7")
	if info, err := os.Stat(file); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o640 {
		t.Errorf("the mode is %v, %v", info.Mode(), err)
	}
	want(t, cmdutil.ExitOK, "verified 1 agent with 1 version", "snapshot", "verify", file)
	want(t, cmdutil.ExitOK, "a draft", "snapshot", "extract", file, "crew/writer", "-f", "-")
	want(t, cmdutil.ExitNotFound, "the agent is not in this archive", "snapshot", "extract", file, "crew/planner", "-f", "-")

	key := filepath.Join(t.TempDir(), "key")
	want(t, cmdutil.ExitOK, "", "secret", "generate", "-f", key)
	file = cmdtest.ArchiveFile(t, cmdtest.Crew...)
	want(t, cmdutil.ExitOK, "purged 1 agent", "snapshot", "purge", file, "crew/planner", "--encryption-key-file", key)
	want(t, cmdutil.ExitFailure, "encrypted", "snapshot", "inspect", file)
	want(t, cmdutil.ExitOK, "verified 2 agents with 4 versions", "snapshot", "verify", file, "--encryption-key-file", key)

	file = cmdtest.ArchiveFile(t, cmdtest.Crew...)
	if before, err = os.ReadFile(file); err != nil {
		t.Fatal(err)
	}
	before[300] ^= 1 // corrupt a byte in the section of the first agent
	if err := os.WriteFile(file, before, 0o600); err != nil {
		t.Fatal(err)
	}
	want(t, cmdutil.ExitFailure, "checksum", "snapshot", "purge", file, "researcher-7")
	unchanged()
	if err := os.WriteFile(file, before[:300], 0o600); err != nil { // a truncated archive must be rejected too, because it may still be in the process of being written
		t.Fatal(err)
	}
	want(t, cmdutil.ExitFailure, "hawser: "+file+": archive: corrupt", "snapshot", "purge", file, "researcher-7")
}
