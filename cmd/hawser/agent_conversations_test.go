// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

const asGraph = " --content-type " + thread.ContentType

// mustRun runs commands that must succeed.
func (o operator) mustRun(lines ...string) {
	o.t.Helper()
	for _, line := range lines {
		o.types(cmdutil.ExitOK, "{}", line)
	}
}

// wantLive checks the number of the live agents of the server's thread.
func (o operator) wantLive(id string, want int) {
	o.t.Helper()
	members, err := thread.Members(o.t.Context(), o.Client(), "server/threads/"+id)
	cmdtest.NoError(o.t, err)
	if live := thread.Names(thread.Live(members)); len(live) != want {
		o.t.Fatalf("thread %s has the live agents %q, want %d", id, live, want)
	}
}

// createdNow returns the field in which the server records that it has created a thread now.
func (o operator) createdNow() string {
	o.t.Helper()
	now, err := o.Client().Agent("clock").Save(o.t.Context(), nil, client.Overwrite())
	cmdtest.NoError(o.t, err)
	return `"created_at": "` + now.CreatedAt.Format(time.RFC3339Nano) + `"`
}

// Claim: an erasure by tag purges the threads and forks that have inherited the tag. It names exactly the
// conversations that it cannot attribute, live or deleted, and keeps those of other people.
func TestConversations_InheritedAttribution(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	anna := o.serveThread(1, `{}, "attribution": ["owner=anna"]`, "--tag inherits")
	bob := o.serveThread(2, `{}, "attribution": ["owner=bob"]`, "--tag inherits")
	contested := o.serveThread(3, `{"owner": "bob"}, "attribution": ["owner=anna"]`, "--tag inherits --tag owner=bob")
	old, tagged := o.serveThread(4, "{}", ""), o.serveThread(5, "{}", "")
	adopted := o.serveThread(6, `{"owner": "support"}`, "")
	shared := o.serveThread(7, `{}, "attribution": ["owner=bob"], "contributors": ["owner=anna"]`, "--tag inherits")
	o.mustRun(
		"agent fork langgraph/"+anna+" old/fork", "agent fork old/fork old/deleted", "agent delete old/deleted",
		"state save langgraph/"+anna+asGraph+" --tag thread:"+anna,
		"state save langgraph/"+adopted+asGraph+" --tag thread:"+anna,
		"state save langgraph/"+bob+asGraph+" --tag thread:"+bob,
		"state save langgraph/"+tagged+asGraph+" --tag owner=bob",
		"agent fork langgraph/"+anna+" tickets/1", "agent fork tickets/1 tickets/2", "agent delete tickets/2",
		"agent fork langgraph/"+bob+" tickets/3", "state save notes --tag thread:"+anna,
	)
	want := []string{"langgraph/" + adopted, "old/deleted", "old/fork", "server/threads/" + contested, "server/threads/" + old, "server/threads/" + shared}
	for _, flag := range []string{"--dry-run", "--yes"} {
		got := o.types(cmdutil.ExitOK, "", "agent delete --purge -o json --tag owner=anna "+flag, "(6 in total)", "forks of the threads: tickets/1, tickets/2\n")
		if report := cmdtest.Decode[struct{ Unattributed []string }](t, got.Stdout); !slices.Equal(report.Unattributed, want) {
			t.Errorf("with %s, the unattributed agents are %q, want %q", flag, report.Unattributed, want)
		}
		if strings.Contains(got.Stderr, "only in backups") || strings.Contains(got.Stderr, "may not read") {
			t.Errorf("a warning does not apply: %s", got.Stderr)
		}
	}
	o.wantThread(anna, 0)
	for _, name := range []string{"tickets/1", "tickets/1/sub", "tickets/2", "tickets/2/sub"} {
		o.types(cmdutil.ExitNotFound, "", "agent undelete "+name)
	}
	for _, id := range []string{bob, contested, old, tagged, adopted, shared} {
		o.wantLive(id, 5)
	}

	o.types(cmdutil.ExitOK, "", "agent delete --purge server/threads/"+bob, "still contain its conversation: tickets/3;")
	o.serveThread(2, `{"owner": "carol"}`, "")
	o.types(cmdutil.ExitOK, "", "agent delete --purge --yes --tag owner=bob", "tickets/3")
	o.mustRun("agent delete --purge --yes --tag owner=carol", "state restore tickets/3", "state restore notes")
}

// Claim: no undelete adds a deleted conversation to a new thread with the same id, unless it is forced.
func TestConversations_UndeleteOfAReusedID(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	id := o.serveThread(1, "{}", "")
	record, graph := "server/threads/"+id, "langgraph/"+id
	o.types(cmdutil.ExitOK, "old notes", "state save "+graph+asGraph)
	o.mustRun("state save server/crons/c --tag thread:"+id, "agent delete "+record, "state save "+record)
	for _, name := range []string{record, graph, graph + "/sub", "server/runs/" + id + "/1", "server/crons/c"} {
		o.types(cmdutil.ExitFailure, "", "agent undelete "+name, "hawser agent undelete "+graph+" --as langgraph/NEW_ID")
		o.types(cmdutil.ExitConflict, "", "agent undelete --yes --prefix "+name)
	}
	for range 2 {
		o.mustRun("agent undelete "+graph+" --as langgraph/copy", "state restore langgraph/copy/sub")
	}
	o.types(cmdutil.ExitOK, "", "state restore langgraph/copy", "old notes")
	o.wantLive(id, 1)
	if got := o.types(cmdutil.ExitOK, "", "agent undelete --force "+record); got.Stderr != "" || strings.Contains(got.Stdout, "rollback") {
		t.Errorf("a complete undelete prints %+v", got)
	}
	o.wantLive(id, 6)

	o.mustRun("agent delete "+record, "state save "+record, "state save "+graph+asGraph)
	o.types(cmdutil.ExitOK, "", "agent undelete --force "+record, "hawser agent fork "+graph+"@2 ")

	twice := o.serveThread(2, "{}", "")
	record = "server/threads/" + twice
	o.mustRun("agent delete "+record, "state save "+record, "agent delete "+record)
	o.types(cmdutil.ExitOK, "", "agent undelete langgraph/"+twice, "still deleted")
	o.types(cmdutil.ExitFailure, "", "agent undelete langgraph/"+twice, "a new thread has the id")
	o.wantLive(twice, 1)
}

// Claim: if two deleted threads had one id, only a forced undelete joins their histories.
func TestConversations_UndeleteOfTwoThreads(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	id := o.serveThread(1, "{}", "")
	o.mustRun("agent delete server/threads/" + id)
	o.serveThread(1, "{}, "+o.createdNow(), "")
	o.mustRun("agent delete server/threads/" + id)
	for range 2 {
		o.types(cmdutil.ExitFailure, "", "agent undelete server/threads/"+id, "an earlier thread had the same id")
		o.wantLive(id, 0)
	}
	o.mustRun("agent undelete --force server/threads/" + id)
	o.wantLive(id, 5)
}

// Claim: undeleting the parts of two deleted threads with one id, in any order, does not join them either.
func TestConversations_UndeleteOfTwoThreadsInParts(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	unused, used, single := o.serveThread(1, "{}", ""), o.serveThread(2, "{}", ""), o.serveThread(3, "{}, "+o.createdNow(), "")
	o.mustRun("agent delete server/threads/"+unused, "agent delete server/threads/"+used)
	o.types(cmdutil.ExitOK, "{"+o.createdNow()+"}", "state save server/threads/"+unused)
	o.serveThread(2, "{}, "+o.createdNow(), "")
	o.mustRun("agent delete server/threads/"+unused, "agent delete server/threads/"+used, "agent delete server/threads/"+single)
	for _, prefix := range []string{"langgraph", "server", "langgraph"} {
		o.types(cmdutil.ExitConflict, "", "agent undelete --yes --prefix "+prefix)
	}
	for _, name := range []string{unused, used, used + "/sub"} {
		o.types(cmdutil.ExitFailure, "", "agent undelete langgraph/"+name, "--as langgraph/NEW_ID")
		o.types(cmdutil.ExitNotFound, "", "state restore langgraph/"+name)
	}
	o.wantLive(unused, 1)
	o.wantLive(single, 5)
	o.mustRun("agent undelete --force langgraph/" + used)
	o.wantLive(used, 5)
}

// Claim: after Bob has reused the id of Anna's thread, his erasure keeps her forks, and hers names her data.
func TestConversations_ErasureOfAReusedID(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	for _, step := range []string{"agent delete", "agent undelete --force"} {
		o := operator{t, hawsertest.StartCluster(t, 1)}
		id := o.serveThread(1, `{"owner": "anna"}`, "")
		record, graph := "server/threads/"+id, "langgraph/"+id
		tag := "state save " + graph + asGraph + " --tag thread:" + id
		o.mustRun(tag, "agent fork "+graph+" anna/1", "agent fork "+graph+" anna/2", "agent delete "+record)
		o.serveThread(1, `{"owner": "bob"}, `+o.createdNow(), "")
		o.mustRun(tag, "agent fork "+graph+" bob/1", "agent delete anna/2", step+" "+record)

		want := []string{"anna/1", "anna/2", record}
		got := o.types(cmdutil.ExitOK, "", "agent delete --purge --yes -o json --tag owner=anna")
		if report := cmdtest.Decode[struct{ Unattributed []string }](t, got.Stdout); !slices.Equal(report.Unattributed, want) {
			t.Errorf("after %s, the unattributed agents are %q, want %q", step, report.Unattributed, want)
		}
		o.mustRun("agent delete --purge --yes --tag owner=bob", "state restore anna/1", "agent undelete anna/2")
		o.types(cmdutil.ExitNotFound, "", "agent undelete bob/1")
	}
}

// Claim: an undelete names the agents that the thread still lacks. It fails only if the thread needs one of them.
func TestConversations_UndeleteNamesMissingAgents(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	id := o.serveThread(1, "{}", "")
	want := []string{"langgraph/" + id, "server/runs/" + id + "/1"}
	o.mustRun("agent delete "+want[1], "state save server/threads/"+id, "agent delete server/threads/"+id)
	cmdtest.NoError(t, o.Client().Agent(want[0]).Delete(t.Context(), client.Purge()))
	got := o.types(cmdutil.ExitConflict, "", "agent undelete -o json server/threads/"+id, "no longer in the trash", "still deleted")
	if report := cmdtest.Decode[struct{ Missing []string }](t, got.Stdout); !slices.Equal(report.Missing, want) {
		t.Errorf("the missing agents are %q, want %q", report.Missing, want)
	}

	id = o.serveThread(2, "{}", "")
	o.mustRun("agent delete server/runs/"+id+"/1", "state save server/threads/"+id, "agent delete server/threads/"+id)
	o.types(cmdutil.ExitOK, "", "agent undelete server/threads/"+id, "still deleted")
}

// Claim: a restore by either name of a thread covers the thread, from an archive and from an increment. It warns
// only about an erased thread or a part, needs --force for a reused id, and keeps the outcome of a run.
func TestConversations_Restore(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o, dir, file := operator{t, hawsertest.StartCluster(t, 1)}, t.TempDir(), filepath.Join(t.TempDir(), "a.hawser")
	o.mustRun("state save other", "backup now --backup-to "+dir)
	id := o.serveThread(1, "{}", "")
	record, finished := "server/threads/"+id, "server/runs/"+id+"/1"
	o.mustRun("state save server/crons/c --tag thread:"+id, "backup now --incremental --backup-to "+dir, "snapshot save "+file)
	o.types(cmdutil.ExitOK, "finished", "state save "+finished)
	if got := o.types(cmdutil.ExitOK, "", "snapshot restore "+file+" --agent "+record); strings.Contains(got.Stderr, "warning") {
		t.Errorf("the restore of a live thread warns: %s", got.Stderr)
	}
	o.types(cmdutil.ExitOK, "", "state restore "+finished, "finished")
	o.types(cmdutil.ExitOK, `{"created_at": "2026-01-01T00:00:00+00:00"}`, "state save "+record)
	o.types(cmdutil.ExitConflict, "", "snapshot restore "+file+" --agent "+record, "other threads that have the same ids", "--force")
	o.types(cmdutil.ExitOK, "", "state restore "+record, "2026-01-01")
	o.types(cmdutil.ExitOK, "", "snapshot restore --dry-run --force "+file+" --agent "+record, "other threads that have the same ids")
	for _, from := range []string{file, dir} {
		for _, name := range []string{record, "langgraph/" + id} {
			o.mustRun("agent delete --purge " + record)
			line := "snapshot restore " + from + " --agent " + name
			o.types(cmdutil.ExitOK, "", line+" --version 1 --dry-run", "only a part", "server/crons/c", finished)
			if got := o.types(cmdutil.ExitOK, "", line, "agents that were purged"); strings.Contains(got.Stderr, "only a part") {
				t.Errorf("%s warns: %s", line, got.Stderr)
			}
			o.wantLive(id, 6)
		}
	}
}

// Claim: the doctor reports a full namespace, in which threads can be deleted and purged, also during their first run.
func TestConversations_FullNamespace(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	deleted, purged := o.serveThread(1, "{}", ""), o.serveThread(2, "{}", "--tag owner=anna")
	cmdtest.NoError(t, o.Client().Agent("langgraph/"+deleted).Delete(t.Context()))
	_, err := o.Client().Agent("langgraph/" + deleted).Claim(t.Context())
	cmdtest.NoError(t, err)
	isReported := func() bool {
		return strings.Contains(o.run(strings.NewReader(""), "doctor", "--timeout", "1m").Stdout, "quota-full")
	}
	o.mustRun("limits set --versions 2")
	if !isReported() {
		t.Error("the doctor does not report the quota")
	}
	o.mustRun("agent delete server/threads/"+deleted, "agent delete --purge --yes --tag owner=anna")
	o.wantLive(deleted, 0)
	o.wantThread(purged, 0)
	if isReported() {
		t.Error("the doctor reports the quota of an empty namespace")
	}
}

// Claim: the erasure of a durable run fails while its descendants remain. Other runs below its name do not count.
func TestConversations_ErasureNamesChildRuns(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	saveRun := func(id, parent string) {
		o.types(cmdutil.ExitOK, `{"parent": {"id": "`+parent+`"}}`, "state save runs/"+id+" --label run=open --label workflow=v4:m:w")
	}
	saveRun("a", "")
	saveRun("a/child", "a")
	saveRun("a/child/deleted", "a/child")
	saveRun("a/other", "")
	saveRun("a/other/child", "a/other")
	o.mustRun("agent delete runs/a/child/deleted")
	want := []string{"runs/a/child", "runs/a/child/deleted"}
	for range 2 { // the second erasure no longer has the parent
		got := o.types(cmdutil.ExitConflict, "", "agent delete --purge -o json runs/a")
		if left := cmdtest.Decode[thread.Remains](t, got.Stdout); !slices.Equal(left.RestOfRuns, want) {
			t.Errorf("the erasure names the runs %q, want %q", left.RestOfRuns, want)
		}
	}
	saveRun("b", "")
	saveRun("b/search-5f0c2a9be174", "b")
	file := filepath.Join(t.TempDir(), "a.hawser")
	o.mustRun("snapshot save "+file, "snapshot purge "+file+" runs/a/other/child")
	o.types(cmdutil.ExitConflict, "", "snapshot purge "+file+" runs/b", "runs/b/search-5f0c2a9be174")

	o.mustRun("agent delete --purge --yes --prefix runs/a/child")
	o.types(cmdutil.ExitOK, "", "agent delete --purge runs/a", "runs/a/other, runs/a/other/child")
}

// Claim: each repeat of an erasure names what the first run has left, although the agents that linked it to the
// selection are gone. The erasure of another person, and the list of agents, do not notice.
func TestConversations_RepeatedErasureNamesTheRest(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	const transcript = "app/p/s/subagents/1"
	for _, selection := range []string{"--tag user=anna", "--prefix app/threads"} {
		o := operator{t, hawsertest.StartCluster(t, 1)}
		lines := " --content-type " + layout.LinesType
		o.mustRun("state save app/threads/1 --tag user=anna"+lines, "state save app/observations/thread:1"+lines)
		left := []string{"app/observations/thread:1"}
		if strings.HasPrefix(selection, "--tag") {
			o.mustRun("state save app/p/s --tag user=anna"+lines, "state save "+transcript+lines)
			_, err := o.Client().Agent("app/p/s").Save(t.Context(), []byte("{}"), client.ContentType(layout.LinesType), client.Overwrite(),
				client.Emit("desk", []byte("anna's text"), client.CreateRecipient("user=bob")))
			cmdtest.NoError(t, err)
			left = append(left, transcript, "desk")
		}
		erase := "agent delete --purge --yes " + selection
		for range 3 {
			o.types(cmdutil.ExitConflict, "", erase, left...)
		}
		o.types(cmdutil.ExitOK, "", "agent delete --purge --yes --tag user=bob --prefix other")
		o.wantAgents(strings.Join(left, " "))
		for _, name := range left {
			cmdtest.NoError(t, o.Client().Agent(name).Delete(t.Context(), client.Purge()))
		}
		o.types(cmdutil.ExitOK, "", erase)
		for deleted, err := range o.Client().DeletedAgents(t.Context(), "") {
			t.Errorf("%s has left %s in the trash (%v)", selection, deleted.ID, err)
		}
	}
}
