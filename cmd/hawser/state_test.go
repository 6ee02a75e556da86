// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/statecmd"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/snapshot"
)

// Claim: diff, rollback, fork, pin, impact and verify work on an agent's history, with the
// documented exit codes.
func TestProcesses_History(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.InProcess = commandReading
	f.Want(t, 0, `{"step":1,"plan":["a"]}`, "state", "save", "planner")
	f.Want(t, 0, `{"step":2,"plan":["a","b"]}`, "state", "save", "planner")
	f.Want(t, 0, "binary\x00one", "state", "save", "worker", "--derived-from", "planner@1")
	f.Want(t, 0, "two", "state", "save", "labelled", "--namespace", "labels", "--label", "step=1", "--label", "model=small")
	f.Want(t, 0, "three", "state", "save", "labelled", "--namespace", "labels", "--label", "step=2")
	found := cmdtest.Decode[[]cmdutil.VersionView](t, f.Want(t, 0, "", "state", "versions", "labelled", "--namespace", "labels", "--label", "step=1", "--label", "model=small", "-o", "json").Stdout)
	if len(found) != 1 || found[0].Version != 1 {
		t.Errorf("versions with two labels: %+v", found)
	}
	f.Want(t, 2, "", "state", "versions", "labelled", "--namespace", "labels", "--label", "step")

	d := cmdtest.Decode[cmdutil.StateDiffView](t, f.Want(t, 0, "", "state", "diff", "planner", "1", "2", "-o", "json").Stdout)
	if d.Kind != "json" || len(d.Changes) != 2 || d.Changes[0].Path != "/step" && d.Changes[1].Path != "/step" {
		t.Errorf("diff: %+v", d)
	}
	for state, want := range map[string]jsonview.Difference{
		"\ufeff{\"step\":1,\"plan\":[\"a\"]}": {Kind: "json"},
		"{\n\"cost\": NaN}":                   {Kind: "bytes", NotJSON: "version 2: line 2: invalid character 'N' looking for beginning of value"},
	} {
		agent := "saved-as-" + want.Kind
		f.Want(t, 0, `{"step":1,"plan":["a"]}`, "state", "save", agent, "--namespace", "forms")
		f.Want(t, 0, state, "state", "save", agent, "--namespace", "forms")
		d := cmdtest.Decode[cmdutil.StateDiffView](t, f.Want(t, 0, "", "state", "diff", agent, "1", "2", "--namespace", "forms", "-o", "json").Stdout)
		if d.Kind != want.Kind || d.NotJSON != want.NotJSON || d.Kind == "json" && len(d.Changes) > 0 {
			t.Errorf("diff with %q: %+v", state, d)
		}
	}
	f.Want(t, 1, "", "state", "diff", "planner", "1", "2", "--exit-code")
	f.Want(t, 1, "", "state", "diff", "default/planner@1", "default/planner@2", "--exit-code")
	f.Want(t, 0, "", "state", "diff", "planner", "2", "2", "--exit-code")
	f.Want(t, 3, "", "state", "diff", "planner", "1", "9")
	f.Want(t, 2, "", "state", "diff", "planner", "1", "x")

	v := cmdtest.Decode[cmdutil.VersionView](t, f.Want(t, 0, "", "state", "rollback", "planner", "1", "-o", "json").Stdout)
	if v.Version != 3 || v.Origin != "default/planner@1" || v.StoredSize != 0 {
		t.Errorf("rollback: %+v", v)
	}
	if out := f.Want(t, 0, "", "state", "restore", "planner").Stdout; out != `{"step":1,"plan":["a"]}` {
		t.Errorf("after the rollback: %q", out)
	}
	f.Want(t, 4, "", "state", "rollback", "planner", "1", "--expect-version", "2")

	v = cmdtest.Decode[cmdutil.VersionView](t, f.Want(t, 0, "", "agent", "fork", "planner@2", "planner-b", "-o", "json").Stdout)
	if v.Version != 1 || v.Origin != "default/planner@2" {
		t.Errorf("fork: %+v", v)
	}
	f.Want(t, 4, "", "agent", "fork", "planner", "planner-b")
	f.Want(t, 3, "", "agent", "fork", "nobody", "somebody")
	f.Want(t, 0, `{"step":3,"plan":["a","b"]}`, "state", "save", "planner-b")
	if out := f.Want(t, 0, "", "state", "restore", "planner", "--version", "2").Stdout; out != `{"step":2,"plan":["a","b"]}` {
		t.Errorf("the source after a save of the fork: %q", out)
	}

	if out := f.Want(t, 0, "", "state", "get", "planner@2").Stdout; out != `{"step":2,"plan":["a","b"]}` {
		t.Errorf("a version by AGENT@VERSION: %q", out)
	}
	f.Want(t, 0, "an agent of that name", "state", "save", "planner@2")
	if v = cmdtest.Decode[cmdutil.VersionView](t, f.Want(t, 0, "", "state", "show", "planner@2", "-o", "json").Stdout); v.Agent != "planner@2" {
		t.Errorf("an agent whose name ends like a version is shown as %+v", v)
	}
	f.Want(t, 3, "", "state", "show", "planner@99")
	f.Want(t, 0, strings.Repeat("no repetition: 0123456789", 9), "state", "save", "large")
	bySize := cmdtest.Decode[[]cmdutil.AgentView](t, f.Want(t, 0, "", "agent", "list", "--sort", "size", "--limit", "2", "-o", "json").Stdout)
	if len(bySize) != 2 || bySize[0].StoredSize < bySize[1].StoredSize {
		t.Errorf("the largest agents: %+v", bySize)
	}
	f.Want(t, 2, "", "agent", "list", "--sort", "colour")
	if out := f.Want(t, 0, "", "namespace", "list", "-o", "json").Stdout; !strings.Contains(out, `"default"`) || !strings.Contains(out, `"forms"`) {
		t.Errorf("namespaces: %s", out)
	}
	everywhere := f.Want(t, 0, "", "agent", "list", "--all-namespaces").Stdout
	if !strings.Contains(everywhere, "forms/saved-as-json") || !strings.Contains(everywhere, "default/planner") {
		t.Errorf("agents of all namespaces:\n%s", everywhere)
	}
	f.Want(t, 2, "", "agent", "list", "--all-namespaces", "--namespace", "forms")
	if out := f.Want(t, 0, "", "lock", "list", "-o", "json").Stdout; out != "[]\n" {
		t.Errorf("lock list, while nobody holds one: %q", out)
	}

	if v = cmdtest.Decode[cmdutil.VersionView](t, f.Want(t, 0, "", "state", "pin", "planner", "2", "-o", "json").Stdout); !v.Pinned {
		t.Errorf("pin: %+v", v)
	}
	f.Want(t, 3, "", "state", "pin", "planner", "9")
	if out := f.Want(t, 0, "", "state", "versions", "planner").Stdout; strings.Count(out, "live, pinned") != 1 {
		t.Errorf("versions: %s", out)
	}
	if out := f.Want(t, 1, "", "state", "remove", "planner", "1", "2").Stderr; !strings.Contains(out, "planner@2") || !strings.Contains(out, "state pin --remove") {
		t.Errorf("remove a pinned version: %q", out)
	}
	f.Want(t, 0, "", "state", "pin", "planner", "2", "--remove")

	impact := cmdtest.Decode[statecmd.ImpactView](t, f.Want(t, 0, "", "state", "impact", "planner@1", "-o", "json").Stdout)
	agents := make([]string, 0, len(impact.Affected))
	for _, a := range impact.Affected {
		agents = append(agents, a.Agent)
	}
	if got := strings.Join(agents, " "); !strings.Contains(got, "worker") || !strings.Contains(got, "planner") {
		t.Errorf("impact: %+v", impact)
	}
	f.Want(t, 2, "", "state", "impact", "planner")

	verified := cmdtest.Decode[statecmd.VerifyView](t, f.Want(t, 0, "", "state", "verify", "-o", "json").Stdout)
	if verified.Agents != 5 || verified.Versions != 8 || len(verified.Bad) != 0 {
		t.Errorf("verify: %+v", verified)
	}
	if out := f.Want(t, 0, "", "state", "remove", "planner", "1", "2").Stdout; out != "removed from default/planner: 1, 2\n" {
		t.Errorf("remove: %q", out)
	}
	f.Want(t, 3, "", "state", "show", "planner@1")
	f.Want(t, 2, "", "state", "remove", "planner")
	f.Want(t, 2, "", "state", "remove", "planner", "one")
}

// Claim: a dry run reports which versions a retention policy would remove, and the policy then
// removes them. A pinned version is kept. Reading a removed version reports that it was removed,
// not that it never existed.
func TestProcesses_Retention(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.InProcess = commandReading
	for i := range 5 {
		f.Want(t, 0, strings.Repeat("x", i+1), "state", "save", "crew/a")
	}
	f.Want(t, 0, "", "state", "pin", "crew/a", "1")
	f.Want(t, 2, "", "retention", "set", "crew")
	f.Want(t, 2, "", "retention", "set", "crew", "--keep-all", "--keep-last", "1")
	if out := f.Want(t, 0, "", "retention", "set", "crew", "--keep-last", "2", "--dry-run").Stdout; !strings.HasPrefix(out, "would remove 2 versions of 1 agent") {
		t.Errorf("dry run: %q", out)
	}
	f.Want(t, 0, "", "retention", "set", "crew", "--keep-last", "2")
	if out := f.Want(t, 0, "", "retention", "show", "crew/a").Stdout; !strings.Contains(out, "kept: last 2, by the policy of crew") {
		t.Errorf("show: %q", out)
	}
	cmdtest.Eventually(t, func() bool {
		return len(cmdtest.Decode[[]cmdutil.VersionView](t, f.Want(t, 0, "", "state", "versions", "crew/a", "-o", "json").Stdout)) == 3
	})
	if out := f.Want(t, 0, "", "state", "restore", "crew/a", "--version", "1").Stdout; out != "x" {
		t.Errorf("the pinned version: %q", out)
	}
	f.Want(t, 3, "", "state", "restore", "crew/a", "--version", "2")
	f.Want(t, 0, "", "retention", "set", "crew", "--remove")
	f.Want(t, 0, "x", "state", "save", "threads/1")
	f.Want(t, 0, "x", "state", "save", "other") // advances the cluster time
	f.Want(t, 2, "", "retention", "set", "threads", "--remove", "--expire-after", "1ms")
	if out := f.Want(t, 0, "", "retention", "set", "threads", "--keep-all", "--expire-after", "1ms", "--dry-run").Stdout; !strings.HasPrefix(out, "would remove 1 version of 1 agent,") {
		t.Errorf("dry run of an expiry: %q", out)
	}
	f.Want(t, 0, "", "retention", "set", "threads", "--keep-last", "3", "--expire-after", "90d")
	if out := f.Want(t, 0, "", "retention", "show", "threads").Stdout; !strings.Contains(out, "kept: last 3; agents expire after 90d") {
		t.Errorf("show: %q", out)
	}
	f.Want(t, 0, "", "retention", "set", "threads", "--keep-all", "--expire-after", "1ms")
	cmdtest.Eventually(t, func() bool {
		return len(cmdtest.Decode[[]cmdutil.AgentView](t, f.Want(t, 0, "", "agent", "list", "threads", "-o", "json").Stdout)) == 0
	})
	f.Want(t, 0, "", "retention", "set", "threads", "--remove")
	if out := f.Want(t, 0, "", "retention", "show", "crew/a").Stdout; out != "kept: last 1000, within 30d, by the default\n" {
		t.Errorf("show: %q", out)
	}
}

// Claim: the rule for finished agents deletes those, even with unread messages, and no others.
func TestProcesses_RetentionOfFinishedAgents(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	f.InProcess = commandReading
	f.Want(t, 0, "x", "state", "save", "runs/sleeps", "--label", "run=sleeping")
	f.Want(t, 0, "x", "state", "save", "runs/done", "--label", "hawser.finished=true")
	f.Want(t, 0, "late", "message", "send", "runs/done")
	f.Want(t, 2, "", "retention", "set", "runs", "--remove", "--expire-finished-after", "1ms")
	f.Want(t, 0, "", "retention", "set", "runs", "--keep-all", "--expire-finished-after", "1ms")
	if out := f.Want(t, 0, "", "retention", "show", "runs").Stdout; !strings.Contains(out, "all versions; finished agents expire after 1ms") {
		t.Errorf("show: %q", out)
	}
	cmdtest.Eventually(t, func() bool {
		return len(cmdtest.Decode[[]cmdutil.AgentView](t, f.Want(t, 0, "", "agent", "list", "runs", "-o", "json").Stdout)) < 2
	})
	f.Want(t, 0, "", "state", "restore", "runs/sleeps")
}

// duringInput is a reader that calls a function before it returns the first byte.
type duringInput struct {
	call func()
	io.Reader
}

func (d *duringInput) Read(b []byte) (int, error) {
	if d.call != nil {
		d.call()
		d.call = nil
	}
	return d.Reader.Read(b)
}

// piped runs a command line against a cluster, with the given stdin.
func piped(t *testing.T, cluster *hawsertest.Cluster, stdin io.Reader, args ...string) cmdtest.Result {
	t.Helper()
	var stdout, stderr bytes.Buffer
	env := map[string]string{"HAWSER_ENDPOINTS": cluster.Endpoint(0)}
	code := run(t.Context(), append([]string{"hawser"}, args...), stdin, &stdout, &stderr, func(k string) string { return env[k] })
	return cmdtest.Result{Code: code, Stdout: stdout.String(), Stderr: stderr.String()}
}

// Claim: a save from a pipe fails with a conflict if another writer saves while the input is being
// read. This also holds for an agent that had no version before.
func TestStateSave_NoticesWhoSavedWhileItRead(t *testing.T) {
	t.Parallel()
	cluster := hawsertest.StartCluster(t, 1)
	agent := cluster.Client().Agent("a")
	for _, theirs := range []string{"first", "second"} {
		got := piped(t, cluster, &duringInput{func() {
			if _, err := agent.Save(t.Context(), []byte(theirs), client.Overwrite()); err != nil {
				t.Error(err)
			}
		}, strings.NewReader("mine")}, "state", "save", "a")
		if got.Code != cmdutil.ExitConflict || !strings.Contains(got.Stderr, "--overwrite") {
			t.Errorf("%+v", got)
		}
		if restored, err := agent.Restore(t.Context()); err != nil || string(restored.State) != theirs {
			t.Errorf("the head is %q, %v; want %q", restored.State, err, theirs)
		}
	}
	if got := piped(t, cluster, strings.NewReader("mine"), "state", "save", "a"); got.Code != cmdutil.ExitOK {
		t.Errorf("%+v", got)
	}
}

// Claim: if separate "state save" commands save a growing state, the cluster stores only the added
// data.
func TestStateSave_StoresWhatIsNew(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	cluster := hawsertest.StartCluster(t, 1)
	random := rand.New(rand.NewPCG(1, 1))
	var state strings.Builder
	for range 20 {
		for range 1000 {
			fmt.Fprintf(&state, "%016x", random.Uint64())
		}
		for _, how := range [][]string{{}, {"--overwrite"}} {
			state.WriteString(strings.Join(how, ""))
			if got := piped(t, cluster, strings.NewReader(state.String()), append([]string{"state", "save", "a"}, how...)...); got.Code != cmdutil.ExitOK {
				t.Fatalf("%+v", got)
			}
		}
	}
	info, err := cluster.Client().Agent("a").Show(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if maxSize := int64(2 * state.Len()); info.StoredSize > maxSize {
		t.Errorf("%d versions, the last of %d bytes, take %d", info.Versions, state.Len(), info.StoredSize)
	}
}

// Claim: empty input from a pipe changes nothing, and the error explains how to save an empty
// state.
func TestEmptyInput(t *testing.T) {
	cluster := hawsertest.StartCluster(t, 1)
	agent := cluster.Client().Agent("a")
	if _, err := agent.Save(t.Context(), []byte("good")); err != nil {
		t.Fatal(err)
	}
	for _, words := range []string{
		"state save a", "state save a -f -", "state save a --overwrite", "message send a", "effect resolve a e --done --reason r -f -",
	} {
		got := piped(t, cluster, strings.NewReader(""), strings.Fields(words)...)
		if got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, "-f "+os.DevNull) {
			t.Errorf("%s: %+v", words, got)
		}
	}
	if restored, err := agent.Restore(t.Context()); err != nil || string(restored.State) != "good" || len(restored.Messages) != 0 {
		t.Errorf("restored %+v, %v", restored, err)
	}
	for _, words := range []string{"message send a --label wake=yes", "message send a -f " + os.DevNull, "state save a -f " + os.DevNull} {
		if got := piped(t, cluster, strings.NewReader(""), strings.Fields(words)...); got.Code != cmdutil.ExitOK {
			t.Errorf("%s: %+v", words, got)
		}
	}
	if restored, err := agent.Restore(t.Context()); err != nil || len(restored.State) != 0 || len(restored.Messages) != 2 {
		t.Errorf("restored %+v, %v", restored, err)
	}
}

// Claim: a prefix, a namespace or an agent is restored to a point in time, from an archive or from
// the cluster. An agent that had no version at that time is unchanged.
func TestAt_RestoresPointInTime(t *testing.T) {
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	run := func(code int, args ...string) cmdtest.Result {
		t.Helper()
		got := command(t, map[string]string{"HAWSER_ENDPOINTS": c.Endpoint(0)}, args...)
		if got.Code != code {
			t.Fatalf("%v: code %d, want %d\n%s%s", args, got.Code, code, got.Stdout, got.Stderr)
		}
		return got
	}
	holds := func(agent, want string) {
		t.Helper()
		cp, err := c.Client().Agent(agent).Restore(t.Context())
		if string(cp.State) != want || (err == nil) != (want != "") {
			t.Errorf("%s has %q, want %q; %v", agent, cp.State, want, err)
		}
	}
	file := cmdtest.ArchiveFile(t, cmdtest.Crew...) // one version per minute
	first := time.Unix(1_700_000_000, 0)
	at := func(d time.Duration) string { return cmdutil.FormatTime(first.Add(d)) }
	run(cmdutil.ExitNotFound, "snapshot", "restore", file, "--agent", "crew/planner", "--at", at(-time.Second))
	run(cmdutil.ExitUsage, "snapshot", "restore", file, "--agent", "crew/planner", "--at", at(0), "--version", "1")
	if got := run(cmdutil.ExitOK, "snapshot", "restore", file, "--prefix", "crew", "--at", at(-time.Second)); !strings.Contains(got.Stderr, "skipped 2 agents with no archived version from that time") {
		t.Error(got.Stderr)
	}
	holds("crew/planner", "")
	run(cmdutil.ExitOK, "snapshot", "restore", file, "--prefix", "crew", "--at", at(59*time.Second))
	holds("crew/planner", "plan one")
	holds("crew/writer", "a draft")
	holds("researcher-7", "")
	run(cmdutil.ExitOK, "snapshot", "restore", file, "--at", at(time.Minute)) // the whole namespace
	holds("crew/planner", "plan two")
	holds("researcher-7", "more notes")

	gone := &snapshot.Agent{ID: hawser.AgentID{Namespace: "default", Name: "crew/gone"}, Head: 3, Created: 1}
	later := cmdtest.ArchiveOf(t, append([][]byte{snapshot.AppendItem(nil, gone)}, cmdtest.Items(cmdtest.Crew[1])...))
	if got := run(cmdutil.ExitOK, "snapshot", "restore", later, "--prefix", "crew", "--at", at(0)); !strings.Contains(got.Stderr, "before the archive was created: default/crew/gone; try") {
		t.Error(got.Stderr)
	}
	if got := run(cmdutil.ExitFailure, "snapshot", "restore", file); !strings.Contains(got.Stderr, "--prefix") {
		t.Error(got.Stderr)
	}

	agent := c.Client().Agent("own")
	var versions []hawser.Version
	for i := range 3 {
		v, err := agent.Save(t.Context(), fmt.Append(nil, "state ", i), client.Overwrite())
		if err != nil {
			t.Fatal(err)
		}
		versions = append(versions, v)
	}
	run(cmdutil.ExitOK, "state", "rollback", "own", "--at", versions[1].CreatedAt.Format(time.RFC3339Nano))
	holds("own", "state 1")
	if got := run(cmdutil.ExitNotFound, "state", "rollback", "own", "--at", cmdutil.FormatTime(first)); !strings.Contains(got.Stderr, aged.Expand("the oldest retained version is <v1>")) {
		t.Error(got.Stderr)
	}
	run(cmdutil.ExitUsage, "state", "rollback", "own")
	run(cmdutil.ExitUsage, "state", "rollback", "own", "1", "--at", "00:00")
}

// Claim: an invalid duration is a usage error that names the flag and gives examples, before any
// call to a cluster.
func TestRetention_BadAge(t *testing.T) {
	const form = "must be a duration of at most 292 years, such as 2w, 30d, 1d12h or 90m\n"
	for text, want := range map[string]string{
		"-1d": "--keep-within -1d: must not be negative\n", "-720h": "--keep-within -720h: must not be negative\n",
		"1x": form, "30": form, "d": form, "w": form, "": form, " 1d": form, "1d ": form, "1d2w": form, "1h1d": form, "1.5d": form,
		"+1d": form, "1d-1h": form, "1d+1h": form, "1d30": form, "1dd": form, "1_0d": form, "0x1d": form, "١d": form,
		"106752d": form, "15251w": form, "9223372036854775807d": form, "99999999999999999999999w": form,
		"106751d24h": form, "15250w2d": form, "99999999999999h": form, "1d\x1b[31m": form,
	} {
		got := command(t, nil, "retention", "set", "--keep-within", text)
		if got.Code != cmdutil.ExitUsage || !strings.Contains(got.Stderr, want) || !strings.Contains(got.Stderr, "hawser help retention set") {
			t.Errorf("%q: code %d, stderr %q; want %q", text, got.Code, got.Stderr, want)
		}
		if want == form && !strings.Contains(got.Stderr, fmt.Sprintf("--keep-within %q", text)) {
			t.Errorf("%q: stderr %q does not name it", text, got.Stderr)
		}
	}
}
