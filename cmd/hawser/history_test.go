// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdtest"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/statecmd"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

// Claim: diff, rollback, fork, pin, impact and verify work on an agent's history, with the
// documented exit codes.
func TestProcesses_History(t *testing.T) {
	t.Parallel()
	f := startCluster(t, 1)
	f.inProcess = true
	f.want(t, 0, `{"step":1,"plan":["a"]}`, "state", "save", "planner")
	f.want(t, 0, `{"step":2,"plan":["a","b"]}`, "state", "save", "planner")
	f.want(t, 0, "binary\x00one", "state", "save", "worker", "--derived-from", "planner@1")
	f.want(t, 0, "two", "state", "save", "labelled", "--namespace", "labels", "--label", "step=1", "--label", "model=small")
	f.want(t, 0, "three", "state", "save", "labelled", "--namespace", "labels", "--label", "step=2")
	found := decode[[]cmdutil.VersionView](t, f.want(t, 0, "", "state", "versions", "labelled", "--namespace", "labels", "--label", "step=1", "--label", "model=small", "-o", "json").stdout)
	if len(found) != 1 || found[0].Version != 1 {
		t.Errorf("versions with two labels: %+v", found)
	}
	f.want(t, 2, "", "state", "versions", "labelled", "--namespace", "labels", "--label", "step")

	d := decode[cmdutil.StateDiffView](t, f.want(t, 0, "", "state", "diff", "planner", "1", "2", "-o", "json").stdout)
	if d.Kind != "json" || len(d.Changes) != 2 || d.Changes[0].Path != "/step" && d.Changes[1].Path != "/step" {
		t.Errorf("diff: %+v", d)
	}
	for state, want := range map[string]jsonview.Difference{
		"\ufeff{\"step\":1,\"plan\":[\"a\"]}": {Kind: "json"},
		"{\n\"cost\": NaN}":                   {Kind: "bytes", NotJSON: "version 2: line 2: invalid character 'N' looking for beginning of value"},
	} {
		agent := "saved-as-" + want.Kind
		f.want(t, 0, `{"step":1,"plan":["a"]}`, "state", "save", agent, "--namespace", "forms")
		f.want(t, 0, state, "state", "save", agent, "--namespace", "forms")
		d := decode[cmdutil.StateDiffView](t, f.want(t, 0, "", "state", "diff", agent, "1", "2", "--namespace", "forms", "-o", "json").stdout)
		if d.Kind != want.Kind || d.NotJSON != want.NotJSON || d.Kind == "json" && len(d.Changes) > 0 {
			t.Errorf("diff with %q: %+v", state, d)
		}
	}
	f.want(t, 1, "", "state", "diff", "planner", "1", "2", "--exit-code")
	f.want(t, 0, "", "state", "diff", "planner", "2", "2", "--exit-code")
	f.want(t, 3, "", "state", "diff", "planner", "1", "9")
	f.want(t, 2, "", "state", "diff", "planner", "1", "x")

	v := decode[cmdutil.VersionView](t, f.want(t, 0, "", "state", "rollback", "planner", "1", "-o", "json").stdout)
	if v.Version != 3 || v.Origin != "default/planner@1" || v.StoredSize != 0 {
		t.Errorf("rollback: %+v", v)
	}
	if out := f.want(t, 0, "", "state", "restore", "planner").stdout; out != `{"step":1,"plan":["a"]}` {
		t.Errorf("after the rollback: %q", out)
	}
	f.want(t, 4, "", "state", "rollback", "planner", "1", "--expect-version", "2")

	v = decode[cmdutil.VersionView](t, f.want(t, 0, "", "agent", "fork", "planner@2", "planner-b", "-o", "json").stdout)
	if v.Version != 1 || v.Origin != "default/planner@2" {
		t.Errorf("fork: %+v", v)
	}
	f.want(t, 4, "", "agent", "fork", "planner", "planner-b")
	f.want(t, 3, "", "agent", "fork", "nobody", "somebody")
	f.want(t, 0, `{"step":3,"plan":["a","b"]}`, "state", "save", "planner-b")
	if out := f.want(t, 0, "", "state", "restore", "planner", "--version", "2").stdout; out != `{"step":2,"plan":["a","b"]}` {
		t.Errorf("the source after a save of the fork: %q", out)
	}

	if out := f.want(t, 0, "", "state", "get", "planner@2").stdout; out != `{"step":2,"plan":["a","b"]}` {
		t.Errorf("a version by AGENT@VERSION: %q", out)
	}
	f.want(t, 0, "an agent of that name", "state", "save", "planner@2")
	if v = decode[cmdutil.VersionView](t, f.want(t, 0, "", "state", "show", "planner@2", "-o", "json").stdout); v.Agent != "planner@2" {
		t.Errorf("an agent whose name ends like a version is shown as %+v", v)
	}
	f.want(t, 3, "", "state", "show", "planner@99")
	f.want(t, 0, strings.Repeat("no repetition: 0123456789", 9), "state", "save", "large")
	bySize := decode[[]cmdutil.AgentView](t, f.want(t, 0, "", "agent", "list", "--sort", "size", "--limit", "2", "-o", "json").stdout)
	if len(bySize) != 2 || bySize[0].StoredSize < bySize[1].StoredSize {
		t.Errorf("the largest agents: %+v", bySize)
	}
	f.want(t, 2, "", "agent", "list", "--sort", "colour")
	if out := f.want(t, 0, "", "namespace", "list", "-o", "json").stdout; !strings.Contains(out, `"default"`) || !strings.Contains(out, `"forms"`) {
		t.Errorf("namespaces: %s", out)
	}
	everywhere := f.want(t, 0, "", "agent", "list", "--all-namespaces").stdout
	if !strings.Contains(everywhere, "forms/saved-as-json") || !strings.Contains(everywhere, "default/planner") {
		t.Errorf("agents of all namespaces:\n%s", everywhere)
	}
	f.want(t, 2, "", "agent", "list", "--all-namespaces", "--namespace", "forms")
	if out := f.want(t, 0, "", "lock", "list", "-o", "json").stdout; out != "[]\n" {
		t.Errorf("lock list, while nobody holds one: %q", out)
	}

	if v = decode[cmdutil.VersionView](t, f.want(t, 0, "", "state", "pin", "planner", "2", "-o", "json").stdout); !v.Pinned {
		t.Errorf("pin: %+v", v)
	}
	f.want(t, 3, "", "state", "pin", "planner", "9")
	if out := f.want(t, 0, "", "state", "versions", "planner").stdout; strings.Count(out, "live, pinned") != 1 {
		t.Errorf("versions: %s", out)
	}
	if out := f.want(t, 1, "", "state", "remove", "planner", "1", "2").stderr; !strings.Contains(out, "planner@2") || !strings.Contains(out, "state pin --remove") {
		t.Errorf("remove a pinned version: %q", out)
	}
	f.want(t, 0, "", "state", "pin", "planner", "2", "--remove")

	impact := decode[statecmd.ImpactView](t, f.want(t, 0, "", "state", "impact", "planner@1", "-o", "json").stdout)
	agents := make([]string, 0, len(impact.Affected))
	for _, a := range impact.Affected {
		agents = append(agents, a.Agent)
	}
	if got := strings.Join(agents, " "); !strings.Contains(got, "worker") || !strings.Contains(got, "planner") {
		t.Errorf("impact: %+v", impact)
	}
	f.want(t, 2, "", "state", "impact", "planner")

	verified := decode[statecmd.VerifyView](t, f.want(t, 0, "", "state", "verify", "-o", "json").stdout)
	if verified.Agents != 5 || verified.Versions != 8 || len(verified.Bad) != 0 {
		t.Errorf("verify: %+v", verified)
	}
	if out := f.want(t, 0, "", "state", "remove", "planner", "1", "2").stdout; out != "removed from default/planner: 1, 2\n" {
		t.Errorf("remove: %q", out)
	}
	f.want(t, 3, "", "state", "show", "planner@1")
	f.want(t, 2, "", "state", "remove", "planner")
	f.want(t, 2, "", "state", "remove", "planner", "one")
}

// Claim: a dry run reports what retention would remove, the policy removes it, a pinned version
// stays, and a removed version is reported as gone instead of unknown.
func TestProcesses_Retention(t *testing.T) {
	t.Parallel()
	f := startCluster(t, 1)
	f.inProcess = true
	for i := range 5 {
		f.want(t, 0, strings.Repeat("x", i+1), "state", "save", "crew/a")
	}
	f.want(t, 0, "", "state", "pin", "crew/a", "1")
	f.want(t, 2, "", "retention", "set", "crew")
	f.want(t, 2, "", "retention", "set", "crew", "--keep-all", "--keep-last", "1")
	if out := f.want(t, 0, "", "retention", "set", "crew", "--keep-last", "2", "--dry-run").stdout; !strings.HasPrefix(out, "would remove 2 versions of 1 agent") {
		t.Errorf("dry run: %q", out)
	}
	f.want(t, 0, "", "retention", "set", "crew", "--keep-last", "2")
	if out := f.want(t, 0, "", "retention", "show", "crew/a").stdout; !strings.Contains(out, "kept: last 2, by the policy of crew") {
		t.Errorf("show: %q", out)
	}
	eventually(t, func() bool {
		return len(decode[[]cmdutil.VersionView](t, f.want(t, 0, "", "state", "versions", "crew/a", "-o", "json").stdout)) == 3
	})
	if out := f.want(t, 0, "", "state", "restore", "crew/a", "--version", "1").stdout; out != "x" {
		t.Errorf("the pinned version: %q", out)
	}
	f.want(t, 3, "", "state", "restore", "crew/a", "--version", "2")
	f.want(t, 0, "", "retention", "set", "crew", "--remove")
	f.want(t, 0, "x", "state", "save", "threads/1")
	f.want(t, 0, "x", "state", "save", "other") // advances the cluster time
	f.want(t, 2, "", "retention", "set", "threads", "--remove", "--expire-after", "1ms")
	if out := f.want(t, 0, "", "retention", "set", "threads", "--keep-all", "--expire-after", "1ms", "--dry-run").stdout; !strings.HasPrefix(out, "would remove 1 version of 1 agent,") {
		t.Errorf("dry run of an expiry: %q", out)
	}
	f.want(t, 0, "", "retention", "set", "threads", "--keep-last", "3", "--expire-after", "90d")
	if out := f.want(t, 0, "", "retention", "show", "threads").stdout; !strings.Contains(out, "kept: last 3; agents expire after 90d") {
		t.Errorf("show: %q", out)
	}
	f.want(t, 0, "", "retention", "set", "threads", "--keep-all", "--expire-after", "1ms")
	eventually(t, func() bool {
		return len(decode[[]cmdutil.AgentView](t, f.want(t, 0, "", "agent", "list", "threads", "-o", "json").stdout)) == 0
	})
	f.want(t, 0, "", "retention", "set", "threads", "--remove")
	if out := f.want(t, 0, "", "retention", "show", "crew/a").stdout; out != "kept: last 1000, within 30d, by the default\n" {
		t.Errorf("show: %q", out)
	}
}

// eventually waits until done returns true, for at most the timeout of one command.
func eventually(t *testing.T, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(cmdtest.CommandTimeout); !done(); {
		if time.Now().After(deadline) {
			t.Fatal("it did not happen")
		}
	}
}
