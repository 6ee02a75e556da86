// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/rand"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: an erasure names Bob's conversations whose live or deleted history may be Anna's, and none of his others.
// It names an assistant that her run has created, and purges only her own.
func TestConversations_ErasureReadsHistories(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	const anna, bob = asGraph + " --tag owner=anna", asGraph + " --tag owner=bob"
	want := []string{"server/assistants/shared"}
	o.types(cmdutil.ExitOK, `{"attribution": ["owner=anna"]}`, "state save server/assistants/shared --tag inherits")
	o.types(cmdutil.ExitOK, `{"metadata": {"owner": "anna"}}`, "state save server/assistants/own")
	for i, end := range []string{"live", "deleted", "undeleted"} {
		retagged, reused, own := end+"/retagged", end+"/reused", end+"/own"
		o.mustRun("state save "+retagged+anna, "state save "+retagged+bob)
		o.mustRun("state save "+reused+asGraph, "agent delete "+reused, "state save "+reused+bob)
		o.mustRun("state save "+own+bob, "agent delete "+own, "state save "+own+bob)
		served, declared := o.serveThread(10*i, "{}", ""), o.serveThread(10*i+1, `{}, "run_tags": ["owner=anna"]`, "--tag inherits")
		o.mustRun("state save langgraph/"+served+anna, "state save langgraph/"+served+bob, "state save langgraph/"+declared+bob)
		reuse := func(n int, metadata string) string {
			o.mustRun("agent delete server/threads/" + o.serveThread(n, metadata, ""))
			return "server/threads/" + o.serveThread(n, `{"owner": "bob"}`, "--tag owner=bob")
		}
		named := []string{retagged, reused, "server/threads/" + served, "server/threads/" + declared, reuse(10*i+2, "{}")}
		want = append(want, named...)
		for _, name := range append(named, own, reuse(10*i+3, `{"owner": "bob"}`)) {
			if end != "live" {
				o.mustRun("agent delete " + name)
			}
			if end == "undeleted" {
				o.mustRun("agent undelete --force " + name)
			}
		}
	}
	slices.Sort(want)
	o.mustRun("agent delete --yes --tag owner=anna")
	for _, flag := range []string{"--dry-run", "--yes"} {
		got := o.types(cmdutil.ExitOK, "", "agent delete --purge -o json --tag owner=anna "+flag)
		if report := cmdtest.Decode[struct{ Unattributed []string }](t, got.Stdout); !slices.Equal(report.Unattributed, want) {
			t.Errorf("with %s, the unattributed agents are %q, want %q", flag, report.Unattributed, want)
		}
	}
	o.mustRun("state restore server/assistants/shared")
	o.types(cmdutil.ExitNotFound, "", "agent undelete server/assistants/own")
}

// Claim: a refused undelete changes nothing, not even briefly, and a dry run predicts it.
func TestConversations_RefusedUndeleteOnlyReads(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	var graph string
	for range 2 {
		graph = "langgraph/" + o.serveThread(1, "{}, "+o.createdNow(), "")
		o.mustRun("agent delete " + graph)
	}
	trash := func() (agents []hawser.DeletedAgent) {
		for d, err := range o.Client().DeletedAgents(t.Context(), "") {
			cmdtest.NoError(t, err)
			agents = append(agents, d)
		}
		return agents
	}
	const reason = "an earlier thread had the same id"
	before := trash()
	o.types(cmdutil.ExitOK, "", "agent undelete --dry-run --prefix langgraph", reason)
	o.types(cmdutil.ExitConflict, "", "agent undelete --yes --prefix langgraph", reason)
	o.types(cmdutil.ExitFailure, "", "agent undelete "+graph, reason)
	if after := trash(); !slices.Equal(after, before) {
		t.Errorf("the trash has %v, want %v", after, before)
	}
}

// Claim: without --force, a purge keeps a fork that has an owner, and the thread by which it finds that fork.
func TestConversations_OwnedFork(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	id := o.serveThread(1, `{"owner": "anna"}`, "")
	o.mustRun("state save langgraph/"+id+asGraph+" --tag thread:"+id, "agent fork langgraph/"+id+" tickets/1")
	_, err := o.Client().Agent("tickets/1").Claim(t.Context(), client.TTL(5*time.Minute))
	cmdtest.NoError(t, err)
	const purge, reason = "agent delete --purge --tag owner=anna ", "its fork tickets/1 is owned by"
	o.types(cmdutil.ExitOK, "", purge+"--dry-run", reason)
	o.types(cmdutil.ExitConflict, "", purge+"--yes", reason)
	o.wantLive(id, 5)
	o.mustRun("state restore tickets/1/sub", purge+"--yes --force")
	o.wantThread(id, 0)
	o.types(cmdutil.ExitNotFound, "", "agent undelete tickets/1")
}

// Claim: a part without a version of that time, or with an owner, does not prevent the restore of the named agent.
func TestConversations_RestoreSkipsAPart(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o, file := operator{t, hawsertest.StartCluster(t, 1)}, filepath.Join(t.TempDir(), "a.hawser")
	id := o.serveThread(1, "{}", "")
	record, graph := "server/threads/"+id, "langgraph/"+id
	then, err := o.Client().Agent("clock").Save(t.Context(), nil)
	cmdtest.NoError(t, err)
	cmdtest.Eventually(t, func() bool {
		now, err := o.Client().Agent("clock").Save(t.Context(), nil, client.Overwrite())
		return err == nil && now.CreatedAt.After(then.CreatedAt.Add(time.Millisecond))
	})
	for _, name := range []string{record, graph + asGraph, graph + "/sub" + asGraph} {
		o.types(cmdutil.ExitOK, "later", "state save "+name)
	}
	o.mustRun("retention set server/threads --keep-last 1")
	cmdtest.Eventually(t, func() bool {
		_, err := o.Client().Agent(record).Restore(t.Context(), client.AtVersion(1))
		return errors.Is(err, hawser.ErrVersionGone)
	})
	o.mustRun("snapshot save " + file)
	restore := "snapshot restore " + file + " --agent "
	o.types(cmdutil.ExitOK, "", restore+graph+" --at "+then.CreatedAt.Format(time.RFC3339Nano), "skipped a part", "these agents: "+record)
	_, err = o.Client().Agent(graph).Claim(t.Context(), client.TTL(5*time.Minute))
	cmdtest.NoError(t, err)
	o.types(cmdutil.ExitOK, "", restore+record, "skipped a part", "these agents: "+graph)
	for _, name := range []string{graph, graph + "/sub"} {
		o.types(cmdutil.ExitOK, "", "state restore "+name, "{}")
	}
}

// Claim: a restore of a run of the Workflow SDK creates the missing agents of the run and of its children, with the
// messages last. It only names a hook that another run has taken.
func TestConversations_RestoreOfARun(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o, file := operator{t, hawsertest.StartCluster(t, 1)}, filepath.Join(t.TempDir(), "a.hawser")
	o.startRun("r1-ended")
	o.startRun("r1")
	o.startRun("r2")
	o.mustRun("snapshot save "+file, "agent delete --purge --yes --prefix app")
	const taken = "app/hooks/r1-ended-open"
	o.types(cmdutil.ExitOK, `{"runId":"r3","hookId":"h"}`, "state save "+taken)
	for range 2 {
		got := o.types(cmdutil.ExitOK, "", "snapshot restore -o json "+file+" --agent app/runs/r1", "these agents: "+taken+";")
		var kinds []string
		for _, one := range cmdtest.Decode[[]struct{ Agent string }](t, got.Stdout) {
			kinds = append(kinds, strings.Split(one.Agent, "/")[1])
		}
		if want := "runs chunks hooks runs runs chunks runs runs queue queue queue queue"; strings.Join(kinds, " ") != want {
			t.Errorf("the restore covers %s, want %s", got.Stdout, want)
		}
	}
	o.types(cmdutil.ExitOK, "", "state restore "+taken, "r3")
}

// Claim: a full namespace accepts a marked save that shrinks a state of any size, and no other save.
func TestConversations_RemovalInAFullNamespace(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o, mark := operator{t, hawsertest.StartCluster(t, 1)}, client.Label("hawser.removal", "true")
	save := func(name string, size int, options ...client.SaveOption) error {
		state := make([]byte, size)
		_, _ = rand.Read(state)
		_, err := o.Client().Agent(name).Save(t.Context(), state, append(options, client.Overwrite())...)
		return err
	}
	cmdtest.NoError(t, save("items", 1<<20))
	o.mustRun("limits set --versions 1 --bytes 1")
	cmdtest.Eventually(t, func() bool { return errors.Is(save("probe", 1), hawser.ErrStorageFull) })
	cmdtest.NoError(t, save("items", 1<<19, mark))
	cmdtest.NoError(t, save("items", 100, mark))
	for i, err := range []error{save("items", 50), save("items", 100, mark), save("new", 1, mark)} {
		if !errors.Is(err, hawser.ErrStorageFull) {
			t.Errorf("save %d returns %v, want storage full", i, err)
		}
	}
}
