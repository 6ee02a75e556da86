// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: an erasure by tag asks first, includes deleted agents and subgraphs, never touches an agent
// without the tag, and does not report success while a tagged agent remains.
func TestAgents_EraseByTag(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o := operator{t, hawsertest.StartCluster(t, 1)}
	const anna, graph = " --tag user=anna,b", " --content-type " + thread.ContentType
	for _, line := range []string{
		"state save chat" + anna + graph, "state save chat/sub" + graph, "state save bob --tag user=anna", "state save moved" + anna,
		"state save old" + anna + graph, "state save old/sub" + graph, "agent delete old", "state save gone" + anna, "agent delete gone",
		"state save reused" + anna, "agent delete reused", "state save reused",
	} {
		o.types(cmdutil.ExitOK, "state", line)
	}
	for sort, first := range map[string]string{"": "moved", " --sort name": "chat"} {
		if got := cmdtest.Decode[[]struct{ Agent string }](t, o.types(cmdutil.ExitOK, "", "agent list -o json"+anna+sort).Stdout); len(got) != 2 || got[0].Agent != first {
			t.Errorf("listed %v with %q", got, sort)
		}
	}
	for _, line := range []string{"--tag= --yes", "bob" + anna, "--prefix=" + anna} {
		o.types(cmdutil.ExitUsage, "yes", "agent delete "+line)
	}
	erase := strings.Fields("agent delete --purge --force" + anna)
	if got := o.run(strings.NewReader("no"), erase...); got.Code == cmdutil.ExitOK || !strings.Contains(got.Stderr, `purge 4 agents tagged "user=anna,b"`) {
		t.Errorf("without consent: %+v", got)
	}
	o.wantAgents("bob chat chat/sub moved reused")

	got := o.run(slowYes(func() { o.types(cmdutil.ExitOK, "state", "state save moved --clear-tags") }), erase...)
	if got.Code != cmdutil.ExitConflict || strings.Count(got.Stderr, "an agent without the tag") != 2 {
		t.Errorf("with reused names: %+v", got)
	}
	o.wantAgents("bob moved reused")
	for _, name := range []string{"chat", "chat/sub", "old", "old/sub", "gone"} {
		o.types(cmdutil.ExitNotFound, "", "agent undelete "+name)
	}
	o.types(cmdutil.ExitOK, "state", "state save reused"+anna)
	got = o.run(slowYes(func() { o.types(cmdutil.ExitOK, "state", "state save late"+anna) }), erase...)
	if got.Code != cmdutil.ExitConflict || !strings.Contains(got.Stderr, "repeat the command") {
		t.Errorf("with a new agent: %+v", got)
	}
	o.types(cmdutil.ExitOK, "yes", "agent delete --purge"+anna, "purged 1 agent")
	o.wantAgents("bob moved")
}

// Claim: an erasure neither purges nor undeletes another person's deleted agent that has taken the
// name, before or during the prompt. Each repetition fails too, and names the limits of the search.
func TestAgents_EraseSkipsNamesReusedInTheTrash(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o, names := operator{t, hawsertest.StartCluster(t, 1)}, []string{"plain", "thread", "late"}
	const graph = " --content-type " + thread.ContentType
	saveAndDelete := func(name, tag string) {
		o.types(cmdutil.ExitOK, "state", "state save "+name+" --tag "+tag+graph)
		o.types(cmdutil.ExitOK, "", "agent delete "+name)
	}
	o.types(cmdutil.ExitOK, "state", "state save thread/sub"+graph)
	for _, name := range names {
		saveAndDelete(name, "anna")
	}
	saveAndDelete("plain", "bob")
	saveAndDelete("thread", "bob")
	for range 2 {
		got := o.run(slowYes(func() { saveAndDelete("late", "bob") }), strings.Fields("agent delete --purge --force --tag anna")...)
		if got.Code != cmdutil.ExitConflict || !strings.Contains(got.Stderr, "skipped 3 agents") {
			t.Errorf("erased: %+v", got)
		}
	}
	for _, name := range names {
		o.types(cmdutil.ExitOK, "", "agent undelete "+name)
	}
}

// Claim: an agent that is restored from an archive has its tags and its order.
func TestAgents_RestoreKeepsTags(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	o, file := operator{t, hawsertest.StartCluster(t, 1)}, filepath.Join(t.TempDir(), "a.hawser")
	o.types(cmdutil.ExitOK, "state", "state save a --tag x --order 4711")
	o.types(cmdutil.ExitOK, "", "snapshot save "+file)
	o.types(cmdutil.ExitOK, "", "snapshot restore "+file+" --agent a --as b")
	o.types(cmdutil.ExitOK, "", "agent show b", `"x"`, " 4711")
}
