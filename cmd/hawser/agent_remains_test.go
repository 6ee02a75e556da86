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

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// startRun stores a run as the Workflow SDK does, and returns the names of its other agents in the order
// of the report.
func (o operator) startRun(id string) []string {
	o.t.Helper()
	const workflow = " --label workflow=order"
	ofRun := " --label hawser.finished=true --label hawser.parent=app/runs/" + id
	hook, job := `{"runId":"`+id+`","hookId":"h"}`, `{"payload":{"message":{"runId":"`+id+`"}}}`
	o.types(cmdutil.ExitOK, "{}", "state save app/runs/"+id+workflow)
	var names []string
	for _, part := range []struct {
		name, state, flags string
		isDeleted          bool
	}{
		{name: "runs/" + id + "-ended", state: "{}", flags: workflow + ofRun},
		{name: "runs/" + id + "-running", state: `{"eventData":{"attributes":{"$parentRunId":"` + id + `"}}}` + "\n{}\n", flags: workflow},
		{name: "hooks/" + id + "-open", state: hook},
		{name: "hooks/" + id + "-released", state: hook, isDeleted: true},
		{name: "hooks/" + id + "-tagged", state: hook, flags: " --tag kind=workflow-hook --tag run=" + id, isDeleted: true},
		{name: "queue/" + id + "-delivered", state: job, flags: " --tag run=" + id, isDeleted: true},
		{name: "queue/" + id + "-tagged", state: job, flags: " --tag run=" + id},
		{name: "queue/" + id + "-untagged", state: job},
		{name: "chunks/of-" + id + "/0", state: "{}", flags: ofRun},
		{name: "streams/" + id, state: "{}", flags: ofRun, isDeleted: true},
	} {
		names = append(names, "app/"+part.name)
		o.types(cmdutil.ExitOK, part.state, "state save app/"+part.name+part.flags)
		if part.isDeleted {
			o.types(cmdutil.ExitOK, "", "agent delete app/"+part.name)
		}
	}
	return names
}

// Claim: a purge of a run of the Workflow SDK fails, and names the run's other agents, until they are purged.
func TestRemains_WorkflowRun(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	want := o.startRun("r1")
	o.startRun("r10")
	for range 2 {
		got := o.types(cmdutil.ExitConflict, "", "agent delete --purge -o json app/runs/r1")
		report := cmdtest.Decode[struct {
			Rest []string `json:"rest_of_runs"`
		}](t, got.Stdout)
		if !slices.Equal(report.Rest, want) {
			t.Fatalf("the run's other agents are %q, want %q", report.Rest, want)
		}
	}
	for _, name := range append(want, "app/runs/r1") {
		o.types(cmdutil.ExitOK, "", "agent delete --purge "+name)
	}
	o.types(cmdutil.ExitConflict, "", "agent delete --purge --yes --prefix app/runs", "app/hooks/r10-open")
	o.startRun("r2")
	o.types(cmdutil.ExitOK, "", "agent delete --purge --yes --prefix app")
}

// Claim: a purge names the parts that Claude and Mastra store below a custom prefix, and Mastra's shared agents.
func TestRemains_OtherAdapters(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o, file := operator{t, hawsertest.StartCluster(t, 1)}, filepath.Join(t.TempDir(), "a.hawser")
	parts := map[string]string{"app/threads/1": "app/observations/thread:1", "app/p/s": "app/p/s/subagents/a"}
	for _, name := range []string{
		"app/threads/1", "app/observations/thread:1", "app/threads/2", "app/observations/thread:2", "app/p/s", "app/p/s/subagents/a",
		"mastra/threads/1", "mastra/observations/thread:1", "mastra/index/messages/m",
	} {
		o.types(cmdutil.ExitOK, "{}", "state save "+name+" --content-type "+layout.LinesType)
	}
	o.types(cmdutil.ExitOK, "", "snapshot save "+file)
	for root, part := range parts {
		for _, purge := range []string{"agent delete --purge ", "snapshot purge " + file + " "} {
			o.types(cmdutil.ExitConflict, "", purge+root, part)
			o.types(cmdutil.ExitOK, "", purge+part)
		}
	}
	o.types(cmdutil.ExitConflict, "", "agent delete --purge --yes --prefix app/threads", "app/observations/thread:2")
	o.types(cmdutil.ExitOK, "", "agent delete --purge mastra/threads/1", "not erased: mastra/index/messages")
}

// Claim: a purge reports the subgraphs with a custom prefix that only backups contain, and the files that
// an interrupted command has left.
func TestRemains_InBackups(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o, dir, file := operator{t, startWithBackups(t)}, t.TempDir(), filepath.Join(t.TempDir(), "a.hawser")
	graph := " --content-type " + layout.CheckpointType
	o.types(cmdutil.ExitOK, "", "agent delete --purge --yes --prefix none", "only in backups", "one namespace of one cluster")
	o.types(cmdutil.ExitOK, "{}", "state save chats/rootless/sub"+graph)
	o.types(cmdutil.ExitOK, "", "backup now --backup-to "+dir)
	o.types(cmdutil.ExitOK, "", "snapshot save "+file)
	for _, name := range []string{"chats/brief", "chats/brief/sub"} {
		o.types(cmdutil.ExitOK, "{}", "state save "+name+graph)
	}
	o.types(cmdutil.ExitOK, "", "backup now --incremental --backup-to "+dir, "increment 1")
	o.types(cmdutil.ExitOK, "", "agent delete --purge chats/brief", "only in backups were not checked")
	o.types(cmdutil.ExitOK, "", "backup now --incremental --backup-to "+dir, "increment 2")
	o.types(cmdutil.ExitOK, "", "snapshot purge "+dir+" chats/brief", "purged 2 agents")

	for where, archive := range map[string]string{file: file, dir: filepath.Join(dir, backupstore.Name("0badc0de", time.Now()))} {
		o.types(cmdutil.ExitNotFound, "", "snapshot purge "+where+" chats/rootless", "not purged: chats/rootless/sub")
		partial := archive + ".partial-1"
		cmdtest.NoError(t, os.WriteFile(partial, nil, 0o600))
		got := o.types(cmdutil.ExitOK, "", "snapshot purge -o json "+where+" chats/rootless/sub", "unfinished files")
		if report := cmdtest.Decode[struct{ Unfinished []string }](t, got.Stdout); !slices.Equal(report.Unfinished, []string{filepath.Base(partial)}) {
			t.Errorf("the unfinished files of %s are %q", where, report.Unfinished)
		}
	}
}

// Claim: a purge names the push configurations of an A2A task, and the data that ADK and Mastra share.
func TestRemains_BesideAConversation(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o, file := operator{t, hawsertest.StartCluster(t, 1)}, filepath.Join(t.TempDir(), "a.hawser")
	for _, name := range []string{"a2a/anna/t1", "a2a/anna/t2", "adk/app/anna"} {
		o.types(cmdutil.ExitOK, "{}", "state save "+name+" --content-type application/json")
	}
	for _, name := range []string{
		"a2a-push/t1/anna", "a2a-push/t10/ben", "a2a-push/t2/anna", "adk/app/anna/s1", "adk/app/anna/s2", "adk/app/ben/s1", "adk/app/ben/s2",
		"mastra/threads/1", "mastra/resources/anna",
	} {
		o.types(cmdutil.ExitOK, "{}", "state save "+name+" --content-type "+layout.LinesType)
	}
	o.types(cmdutil.ExitOK, "", "snapshot save "+file)
	for _, purge := range []string{"agent delete --purge -o json ", "snapshot purge -o json " + file + " "} {
		if got := o.types(cmdutil.ExitConflict, "", purge+"a2a/anna/t1", "a2a-push/t1/anna"); strings.Contains(got.Stderr, "t10") {
			t.Errorf("%s names the configuration of another task: %s", purge, got.Stderr)
		}
		o.types(cmdutil.ExitOK, "", purge+"a2a-push/t1/anna")
		for name, want := range map[string][]string{"adk/app/anna/s1": {"adk/app/anna"}, "adk/app/ben/s1": nil, "mastra/threads/1": {"mastra/resources"}} {
			report := cmdtest.Decode[struct {
				Shared []string `json:"shared_prefixes"`
			}](t, o.types(cmdutil.ExitOK, "", purge+name).Stdout)
			if !slices.Equal(report.Shared, want) {
				t.Errorf("%s%s reports the shared prefixes %q, want %q", purge, name, report.Shared, want)
			}
		}
	}
	o.types(cmdutil.ExitConflict, "", "agent delete --purge --yes --prefix a2a/anna", "a2a-push/t2/anna")
	if got := o.types(cmdutil.ExitOK, "", "agent delete --purge --yes --prefix adk/app/anna"); strings.Contains(got.Stderr, "not erased") {
		t.Errorf("the purge of a user reports the user's state: %s", got.Stderr)
	}
}

// Claim: a purge of a run of the Workflow SDK from backups fails, and names the run's other agents.
func TestRemains_WorkflowRunInBackups(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o, dir, file := operator{t, hawsertest.StartCluster(t, 1)}, t.TempDir(), filepath.Join(t.TempDir(), "a.hawser")
	o.startRun("r10")
	o.types(cmdutil.ExitOK, "", "backup now --backup-to "+dir)
	o.startRun("r1")
	o.types(cmdutil.ExitOK, "", "backup now --incremental --backup-to "+dir, "increment 1")
	o.types(cmdutil.ExitOK, "", "snapshot save "+file)
	live := []string{"app/chunks/of-r1/0", "app/hooks/r1-open", "app/queue/r1-tagged", "app/queue/r1-untagged", "app/runs/r1-ended", "app/runs/r1-running"}
	rest := "has the agents " + strings.Join(live, ", ") + "\n"
	o.types(cmdutil.ExitConflict, "", "snapshot purge "+dir+" app/runs/r1", rest, "release 0.4.0")
	o.types(cmdutil.ExitConflict, "", "snapshot purge "+file+" app/runs/r1", rest)
	o.types(cmdutil.ExitOK, "", "snapshot purge "+file+" "+strings.Join(live, " "))
}

// startWithBackups starts a node that writes backups to a location that the test does not read.
func startWithBackups(t *testing.T) *hawsertest.Cluster {
	t.Helper()
	backup := cluster.Backup{To: backupstore.Directory(t.TempDir()), Every: time.Hour}
	c := hawsertest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) { cfg.Backup = backup }))
	return c
}
