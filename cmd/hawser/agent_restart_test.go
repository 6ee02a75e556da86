// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: --restart classifies the failures of any program, and acts on them. Each script fails
// twice and then succeeds.
func TestRestart_ClassifiesFailures(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	save := `echo 1 | ` + f.Bin + ` state save "$HAWSER_AGENT" --overwrite; `
	for name, c := range map[string]struct {
		fails, ends, says string
		flags             []string
	}{
		"crash":  {fails: save + "exit 3", says: "crash: exit code 3"},
		"memory": {fails: "echo MemoryError >&2; exit 1", ends: `[ "$HAWSER_SHED" = 2 ]`, says: "exhausted resources: "},
		"build":  {fails: "echo SyntaxError >&2; exit 1", says: "failed deployment: "},
		"outage": {fails: "echo 'HTTP Error 503: Service Unavailable' >&2; exit 1", says: "outage of others: ", flags: []string{"--attempts", "1"}},
		"hang":   {fails: "sleep 600", says: "stuck: no progress", flags: []string{"--idle-after", "1s", "--attempts", "20"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runs := filepath.Join(t.TempDir(), "runs")
			script := `echo >> ` + runs + `; if [ $(wc -l < ` + runs + `) -le 2 ]; then ` + c.fails + `; fi; ` + c.ends
			got := f.Want(t, 0, "", slices.Concat([]string{"agent", "run", name, "--ttl", "1m", "--restart", "on-failure"}, c.flags, []string{"--", "sh", "-c", script})...)
			if !slices.ContainsFunc(strings.Split(got.Stderr, "\n"), func(line string) bool {
				return strings.Contains(line, c.says) && strings.HasSuffix(line, "attempt 2")
			}) {
				t.Errorf("told: %s", got.Stderr)
			}
		})
	}
}

// Claim: "agent run" warns if an older library has saved a state under the legacy name
// "NAMESPACE/AGENT". The command still runs, and the suggested migration commands work.
func TestRun_WarnsOfLegacyAgentName(t *testing.T) {
	t.Parallel()
	f := cmdtest.StartCluster(t, 1)
	in := func(stdin string, args ...string) cmdtest.Result {
		return f.Want(t, 0, stdin, append([]string{"--namespace", "crew"}, args...)...)
	}
	run := func() cmdtest.Result { return in("", "agent", "run", "a", "--ttl", "1m", "--", "echo", "ran") }
	in("old", "state", "save", "crew/a", "--schema", "v2", "--label", "hawser.finished=true")
	got, typed := run(), 0
	for line := range strings.Lines(got.Stderr) {
		if strings.HasPrefix(line, "  hawser ") {
			out := ""
			for command := range strings.SplitSeq(line, "|") {
				out = f.Want(t, 0, out, strings.Fields(command)[1:]...).Stdout
			}
			typed++
		}
	}
	if got.Stdout != "ran\n" || typed != 2 {
		t.Fatalf("%+v", got)
	}
	state, shown := in("", "state", "restore", "a").Stdout, in("", "state", "show", "a").Stdout
	if state != "old" || !strings.Contains(shown, "v2") || !strings.Contains(shown, "hawser.finished") {
		t.Errorf("the copy is %q:\n%s", state, shown)
	}
	if got := run(); strings.Contains(got.Stderr, "warning") {
		t.Errorf("afterwards: %s", got.Stderr)
	}
}
