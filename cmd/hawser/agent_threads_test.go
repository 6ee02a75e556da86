// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// serveThread stores thread n as the LangGraph server does, and returns its id. flags apply to its record.
func (o operator) serveThread(n int, metadata, flags string) string {
	o.t.Helper()
	id, graph := fmt.Sprintf("00000000-0000-4000-8000-%012d", n), " --content-type "+thread.ContentType
	o.types(cmdutil.ExitOK, `{"metadata": `+metadata+`}`, "state save server/threads/"+id+" "+flags)
	for _, line := range []string{"server/work/ID", "server/runs/ID/1", "langgraph/ID" + graph, "langgraph/ID/sub" + graph} {
		o.types(cmdutil.ExitOK, "{}", "state save "+strings.ReplaceAll(line, "ID", id))
	}
	return id
}

// wantThread checks the number of a thread's agents that are live or can be undeleted.
func (o operator) wantThread(id string, want int) {
	o.t.Helper()
	members, err := thread.Members(o.t.Context(), o.Client(), "server/threads/"+id)
	cmdtest.NoError(o.t, err)
	if len(members) != want {
		o.t.Fatalf("thread %s has the agents %q, want %d", id, thread.Names(members), want)
	}
}

// Claim: an erasure by tag reaches every thread of the person, in each form that the server stores, live or
// deleted. It leaves the other threads, and names the data and the backups that it cannot erase.
func TestThreads_EraseByTag(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	dir := t.TempDir()
	cmdtest.NoError(t, os.WriteFile(filepath.Join(dir, backupstore.Name("0badc0de", time.Now())), nil, 0o600))
	o := operator{t, hawsertest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
		cfg.Backup = cluster.Backup{To: backupstore.Directory(dir), Every: time.Hour}
	}))}
	var erased, kept []string
	for i, tags := range []string{"--tag owner=jörg", "--tag 5e884898da28", "--tag overflow", "--tag stateless"} {
		for j, owner := range []string{"jörg", "jo\u0308rg"} {
			erased = append(erased, o.serveThread(100+10*i+j, `{"owner": "`+owner+`"}`, tags))
		}
		o.types(cmdutil.ExitOK, "", "agent delete server/threads/"+erased[2*i])
		kept = append(kept, o.serveThread(200+i, `{"owner": "bob"}`, strings.ReplaceAll(tags, "jörg", "bob")))
	}
	o.types(cmdutil.ExitOK, "", "agent delete langgraph/"+kept[1])
	byList, byPart, byNumber := o.serveThread(1, `{"owner": ["bob", "jörg"]}`, ""), o.serveThread(2, "{}", ""), o.serveThread(3, `{"owner": 42}`, "")
	erased = append(erased, o.serveThread(4, `{"owner": "jörg", "owner=a": "b"}`, "--tag owner=a=b"))
	o.types(cmdutil.ExitOK, "{}", "state save server/runs/"+byPart+"/2 --tag owner=jörg")
	for name, metadata := range map[string]string{"server/crons/own": `{"owner": "jörg"}`, "server/crons/bob": `{"owner": "bob"}`, "server/assistants/a": "{}", "langgraph-store/jörg": "{}"} {
		o.types(cmdutil.ExitOK, `{"metadata": `+metadata+`}`, "state save "+name)
	}

	o.types(cmdutil.ExitOK, "", "agent delete --purge --dry-run --tag owner=jörg", erased[2], erased[7])
	o.wantThread(erased[0], 5)
	got := o.types(cmdutil.ExitOK, "", "agent delete --purge --yes -o json --tag owner=jörg", "former or other cluster (0badc0de)")
	want := []string{"langgraph-store/jörg", "server/assistants/a"}
	if report := cmdtest.Decode[struct{ Unattributed []string }](t, got.Stdout); !slices.Equal(report.Unattributed, want) {
		t.Errorf("the unattributed agents are %q, want %q", report.Unattributed, want)
	}
	o.types(cmdutil.ExitOK, "", "agent delete --purge --yes --tag owner=42", "purged 1 agent")
	for _, id := range append(erased, byList, byPart, byNumber) {
		o.wantThread(id, 0)
	}
	for _, id := range kept {
		o.wantThread(id, 5)
	}
	o.types(cmdutil.ExitNotFound, "", "state restore server/crons/own")
}

// Claim: a purge of a part fails and names the rest. A thread whose record alone was purged, as by release
// 0.4.0, fails every erasure by tag until --orphans has purged it.
func TestThreads_PartialPurge(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	live, deleted := o.serveThread(1, "{}", ""), o.serveThread(2, "{}", "")
	o.types(cmdutil.ExitOK, "", "agent delete server/threads/"+deleted)
	o.types(cmdutil.ExitConflict, "", "agent delete --purge server/runs/"+live+"/1", "server/threads/"+live)
	o.types(cmdutil.ExitConflict, "", "agent delete --purge --yes --prefix server/threads", "langgraph/"+live, "langgraph/"+deleted)
	whole := o.serveThread(3, "{}", "")
	o.types(cmdutil.ExitConflict, "", "agent delete --purge --yes --tag owner=anna", "--orphans", live, deleted)
	o.types(cmdutil.ExitUsage, "", "agent delete --orphans")
	o.types(cmdutil.ExitOK, "yes", "agent delete --orphans --purge", "purged 2 agents")
	o.wantThread(live, 0)
	o.wantThread(deleted, 0)
	o.wantThread(whole, 5)
	o.types(cmdutil.ExitOK, "", "agent delete --purge --yes --tag owner=anna")
}

// Claim: a restore or rollback of a part succeeds with a warning, returns a record's tags, and wakes the worker.
func TestThreads_RestoreAndRollback(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o, file := operator{t, hawsertest.StartCluster(t, 1)}, filepath.Join(t.TempDir(), "a.hawser")
	id := o.serveThread(1, "{}", "--tag status:interrupted")
	record := "server/threads/" + id
	o.types(cmdutil.ExitOK, "", "snapshot save "+file)
	info, err := o.Client().Agent("langgraph/" + id + "/sub").Show(t.Context())
	cmdtest.NoError(t, err)
	saved := info.Version.CreatedAt.UTC().Format(time.RFC3339Nano)
	for _, line := range []string{"snapshot restore " + file + " --prefix server", "snapshot restore " + file + " --version 1 --agent " + record, "state rollback " + record + " 1"} {
		o.types(cmdutil.ExitOK, "later", "state save "+record+" --tag status:idle")
		o.types(cmdutil.ExitOK, "", line, "only a part of a thread", "langgraph/"+id)
		o.types(cmdutil.ExitOK, "", "agent list --tag status:interrupted", record)
	}
	if cp, err := o.Client().Agent("server/work/" + id).Restore(t.Context()); err != nil || len(cp.Messages) != 3 {
		t.Errorf("the worker has %d messages, want 3: %v", len(cp.Messages), err)
	}
	if got := o.types(cmdutil.ExitOK, "", "snapshot restore "+file+" --at "+saved); strings.Contains(got.Stderr, "only a part") {
		t.Errorf("a restore of the namespace warns: %s", got.Stderr)
	}
}

// Claim: "snapshot purge" removes a whole thread from an archive and from a location, even if only an
// increment has the thread. It fails for a part.
func TestThreads_SnapshotPurge(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o, dir, file := operator{t, hawsertest.StartCluster(t, 1)}, t.TempDir(), filepath.Join(t.TempDir(), "a.hawser")
	kept := o.serveThread(1, "{}", "")
	o.types(cmdutil.ExitOK, "", "backup now --backup-to "+dir)
	id, graph := o.serveThread(2, "{}", ""), " --content-type "+thread.ContentType
	for _, line := range []string{"server/crons/c --tag thread:" + id, "chat" + graph, "chat/sub" + graph, "chat/notes"} {
		o.types(cmdutil.ExitOK, "{}", "state save "+line)
	}
	o.types(cmdutil.ExitOK, "", "backup now --incremental --backup-to "+dir, "increment 1")
	o.types(cmdutil.ExitOK, "", "snapshot save "+file)
	for _, where := range []string{file, dir} {
		o.types(cmdutil.ExitOK, "", "snapshot purge "+where+" langgraph/"+id+" chat", "purged 8 agents")
		o.types(cmdutil.ExitConflict, "", "snapshot purge "+where+" server/work/"+kept, "langgraph/"+kept)
		got := o.types(cmdutil.ExitOK, "", "snapshot inspect "+where, "chat/notes", "server/threads/"+kept)
		if strings.Contains(got.Stdout, id) || strings.Contains(got.Stdout, "chat/sub") || strings.Contains(got.Stdout, "crons") {
			t.Errorf("%s still has the thread:\n%s", where, got.Stdout)
		}
	}
}
