// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// Claim: the offline commands print what the live commands print, as tables and as JSON, for an archive
// and for a chain of increments.
func TestSnapshot_QueriesEqualLive(t *testing.T) {
	t.Parallel()
	nodes := hawsertest.StartCluster(t, 1)
	conn, backups, file := nodes.Client(), t.TempDir(), filepath.Join(t.TempDir(), "all.hawser")
	run := func(line string, more ...string) string {
		t.Helper()
		got := commandReading(t, "text", map[string]string{"HAWSER_ENDPOINTS": nodes.Endpoint(0), "HAWSER_TIMEOUT": "1m"}, append(strings.Fields(line), more...)...)
		if got.Code != cmdutil.ExitOK {
			t.Fatalf("%s: %+v", line, got)
		}
		return got.Stdout
	}
	run("state save a --label step=1")
	run("state save b")
	run("backup now --backup-to", backups)
	ctx, cancel := context.WithCancel(t.Context())
	var initiators sync.WaitGroup
	defer initiators.Wait()
	defer cancel()
	for _, name := range []string{"a", "b"} { // the participants never acknowledge, so the records stay
		initiators.Go(func() {
			_, _ = conn.Transact(ctx, client.Txn{ID: "pay-" + name, Once: true, Participants: []client.TxnTask{{Agent: name}}, Timeout: time.Minute})
		})
		cmdtest.Eventually(t, func() bool {
			return conn.Agent(name).VoteYes(ctx, "pay-"+name, []byte("paid"), false, client.ExpectVersion(aged.Version(1))) == nil
		})
	}
	run(aged.Expand("state rollback b <v1>"))
	first, err := conn.Txn(ctx, "pay-a")
	cmdtest.NoError(t, err)
	for _, line := range []string{
		aged.Expand("state pin a <v1>"), "message send a --label kind=task", "effect run a mail -- echo sent", "agent fork a crew/fork", "effect run a later -- echo done",
		"state save gone", "cut create before a gone", "retention set crew --keep-last 50",
	} {
		run(line)
	}
	run("agent delete gone")
	run("backup now --incremental --backup-to", backups)
	run("snapshot save", file)

	decided, after := first.DecidedAt.Format(time.RFC3339Nano), first.DecidedAt.Add(1).Format(time.RFC3339Nano)
	for line, text := range map[string]string{
		"txn list": "pay-a", "txn list --log": aged.Expand("b@<v2>"), "txn list --agent b": "undone", "txn list --log --limit 1": "pay-a",
		"txn list --until " + decided: "pay-a", "txn list --since " + decided: "pay-a", "txn list --since " + after: "pay-b",
		"txn show pay-a": "at most once", "txn show pay-b": "(undone)",
		"txn show default/pay-a --diff": "(bytes)", "txn list --agent default/b --diff": "pay-b", "txn show default/pay-b --diff": "(text)",
		"state get default/a --at " + decided: "paid", aged.Expand("state diff a <v1> <v2>"): "OLD BYTES", aged.Expand("state diff a <v2> <v1>"): "NEW TEXT",
		"agent list": "crew/fork", "agent show a": "head sha256", "state versions a": "pinned", aged.Expand("state show a@<v2>"): "default/a",
		"message list a": "text", "effect list a": "later", "effect list crew/fork": "inherited", "effect show crew/fork mail -f -": "sent",
		"cut list": "before", "cut show before": "deleted after", "retention show": "the default", "retention show crew/fork": "policy of crew",
	} {
		for _, output := range []string{"table", "json"} {
			words, live := strings.Fields(line+" -o "+output), run(line, "-o", output)
			for _, source := range []string{file, backups} {
				got := want(t, cmdutil.ExitOK, "", slices.Concat([]string{"snapshot"}, words[:2], []string{source}, words[2:])...).Stdout
				if got != live || output == "table" && !strings.Contains(got, text) {
					t.Errorf("%s of %s must contain %q:\n%s\nlive:\n%s", line, source, text, got, live)
				}
			}
		}
	}
	want(t, cmdutil.ExitOK, "gone", "snapshot", "agent", "list", file, "--deleted")
	want(t, cmdutil.ExitOK, "step=1", "snapshot", "state", "show", backups, aged.Expand("default/a@<v1>"))
	want(t, cmdutil.ExitNotFound, "not in this archive", "snapshot", "state", "show", backups, "default/none@1")
	checkDump(t, file)
	crew := filepath.Join(t.TempDir(), "crew.hawser")
	run("snapshot save --prefix crew", crew)
	want(t, cmdutil.ExitOK, "0 added, 0 removed", "snapshot", "diff", file, crew)
	want(t, cmdutil.ExitFailure, "2 agents could not be compared", "snapshot", "diff", file, crew, "--exit-code")
	want(t, cmdutil.ExitOK, "outside namespace other", "snapshot", "diff", file, cmdtest.ArchiveFile(t), "--namespace", "other", "--exit-code")
	want(t, cmdutil.ExitOK, "crew/fork", "snapshot", "agent", "list", crew)
	for _, line := range [][]string{{"sizes", crew, "a"}, {"message", "list", crew, "a"}, {"cut", "list", crew}} {
		want(t, cmdutil.ExitNotFound, "covers only default/crew", append([]string{"snapshot"}, line...)...)
	}
	key := filepath.Join(t.TempDir(), "key")
	cmdtest.NoError(t, os.WriteFile(key, []byte(strings.Repeat("0123456789abcdef", 4)), 0o600))
	run("snapshot save --force --encryption-key-file", key, crew)
	want(t, cmdutil.ExitOK, "yes, with key", "snapshot", "inspect", crew, "--encryption-key-file", key)
	want(t, cmdutil.ExitOK, "applied 1 increment", "snapshot", "verify", backups)
	want(t, cmdutil.ExitOK, `"decisions": 2`, "snapshot", "inspect", file, "-o", "json")
	want(t, cmdutil.ExitNotFound, "reaches back to", "snapshot", "txn", "show", file, "never")
	want(t, cmdutil.ExitNotFound, "covers only default/", "snapshot", "txn", "list", file, "--namespace", "other")
}

// Claim: the offline commands show the transactions in the archives of earlier releases.
func TestSnapshot_QueriesOfReleases(t *testing.T) {
	t.Parallel()
	shown := 0
	for _, file := range append(compat.Files(t, "archive.hawser"), "../../snapshot/testdata/golden.hawser", "../../snapshot/testdata/golden-2.hawser") {
		checkDump(t, file)
		if strings.Contains(want(t, cmdutil.ExitOK, "", "snapshot", "inspect", file, "-o", "json").Stdout, `"format": 1,`) {
			want(t, cmdutil.ExitNotFound, "format 1", "snapshot", "txn", "list", file)
			continue
		}
		for _, txn := range cmdtest.Decode[[]jsonview.Transaction](t, want(t, cmdutil.ExitOK, "", "snapshot", "txn", "list", file, "--log", "-o", "json").Stdout) {
			want(t, cmdutil.ExitOK, txn.State, "snapshot", "txn", "show", file, txn.Txn, "--diff", "-o", "json")
			shown++
		}
	}
	if shown == 0 {
		t.Error("no recorded archive has a decided transaction")
	}
}

// Claim: in the archives of earlier releases, the names and times that inspect prints select their versions.
func TestSnapshot_StatesOfReleases(t *testing.T) {
	t.Parallel()
	for _, file := range compat.Files(t, "archive.hawser") {
		want(t, cmdutil.ExitOK, "histories", "snapshot", "sizes", file, "--sort", "size")
		_, table, _ := strings.Cut(want(t, cmdutil.ExitOK, "crew/a", "snapshot", "inspect", file).Stdout, "\n\n")
		for _, row := range tableRows(table) {
			want(t, cmdutil.ExitOK, ": version "+row["VERSION"]+",", "snapshot", "state", "get", file, row["AGENT"], "--at", row["NEWEST"])
		}
		want(t, cmdutil.ExitOK, `"kind": "bytes"`, "snapshot", "state", "diff", file, "crew/a", "1", "2", "-o", "json")
	}
}

// Claim: for a data directory or a folder, inspect names the command that reads it.
func TestSnapshotInspect_DataDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	want(t, cmdutil.ExitFailure, "specify an archive file", "snapshot", "inspect", dir)
	cmdtest.NoError(t, os.WriteFile(filepath.Join(dir, "node.json"), []byte("{}"), 0o600))
	for _, path := range []string{dir, filepath.Dir(dir)} {
		want(t, cmdutil.ExitFailure, "hawser recover archive FILE --data-dir "+dir, "snapshot", "inspect", path)
	}
}

// checkDump checks that the dump of an archive has as many records of each type as inspect counts.
func checkDump(t *testing.T, file string) {
	t.Helper()
	totals := cmdtest.Decode[struct{ Totals map[string]any }](t, want(t, cmdutil.ExitOK, "", "snapshot", "inspect", file, "-o", "json").Stdout).Totals
	counts := map[string]float64{}
	for line := range strings.Lines(want(t, cmdutil.ExitOK, `"agent":{"name":`, "snapshot", "dump", file).Stdout) {
		counts[cmdtest.Decode[archiveview.Record](t, line).Type]++
	}
	for _, kind := range []string{"version", "content", "message", "session", "cut", "token", "rule", "decision"} {
		if counts[kind] != totals[kind+"s"] {
			t.Errorf("%s: %v records of type %s, want %v", file, counts[kind], kind, totals[kind+"s"])
		}
	}
}

// Claim: sizes counts each agent in exactly one group, also if another name sorts into a group's range.
func TestSnapshotSizes(t *testing.T) {
	t.Parallel()
	var agents []cmdtest.Agent
	for _, name := range []string{"a", "a-b", "a/x/1", "a/x/2", "a/y"} {
		agents = append(agents, cmdtest.Agent{Name: name, States: []string{"1", "22"}})
	}
	file := cmdtest.ArchiveFile(t, agents...)
	for args, groups := range map[string]string{"": "a:3 a-b:3 a/:9", "--depth 0": ":15", "a/": "a/x/:6 a/y:3", "--limit 1": "a:3"} {
		var got []string
		for _, s := range cmdtest.Decode[[]archiveview.Size](t, want(t, cmdutil.ExitOK, "", append([]string{"snapshot", "sizes", file, "-o", "json"}, strings.Fields(args)...)...).Stdout) {
			got = append(got, fmt.Sprint(s.Prefix, ":", s.ContentBytes))
		}
		if strings.Join(got, " ") != groups {
			t.Errorf("%q: %v, want %s", args, got, groups)
		}
	}
}

// Claim: extract accepts the names that inspect prints, and AGENT@VERSION. An exact name takes precedence.
func TestSnapshotExtract_Names(t *testing.T) {
	t.Parallel()
	file := cmdtest.ArchiveFile(t, cmdtest.Agent{Name: "a", States: []string{"one", "two", "three"}}, cmdtest.Agent{Name: "a@2", States: []string{"exact"}})
	for name, state := range map[string]string{"default/a": "three", "a@1": "one", "default/a@1": "one", "a@2": "exact", "default/a@2": "exact"} {
		want(t, cmdutil.ExitOK, state, "snapshot", "extract", file, name, "-f", "-")
	}
	want(t, cmdutil.ExitNotFound, "", "snapshot", "extract", file, "default/a", "--namespace", "other", "-f", "-")
}
