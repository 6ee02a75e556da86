// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/compat"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// releasedAnswer records what a released binary printed for one command, run on that release's
// recorded data.
type releasedAnswer struct {
	Command string `json:"command"`
	// Archived is true if the command must print the same output on a cluster that was restored
	// from the release's archive.
	Archived bool `json:"archived"`
	Printed  any  `json:"printed"`
}

// Claim: the data directory and the archive of a release open without loss. Method: a node on the
// directory, and a cluster restored from the archive, print the same output as the released binary.
func TestReleased_Data(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	aged.Exempt(t, "the clusters start from recorded data")
	if compat.Writing() {
		recordData(t)
	}
	for _, file := range compat.Files(t, "answers.json") {
		compare := func(t *testing.T, c *hawsertest.Cluster, isRestored bool) {
			t.Helper()
			compareAnswers(t, c, file, isRestored)
			printed(t, c, "state verify crew/a")
			printed(t, c, "state rollback crew/a 1")
		}
		t.Run(compat.Commit(file)+"/directory", func(t *testing.T) {
			dir := compat.Data(t, compat.Commit(file))
			compare(t, hawsertest.StartCluster(t, 1, func(cfg *cluster.Config) { cfg.DataDir = dir }), false)
		})
		t.Run(compat.Commit(file)+"/archive", func(t *testing.T) {
			c := startAtMaxLevel(t)
			printed(t, c, "snapshot restore "+filepath.Join(filepath.Dir(file), "archive.hawser"))
			compare(t, c, true)
		})
	}
}

// compareAnswers checks that a cluster prints the answers in a recorded file.
func compareAnswers(t *testing.T, c *hawsertest.Cluster, file string, isRestored bool) {
	t.Helper()
	answers := cmdtest.Decode[[]releasedAnswer](t, string(compat.Read(t, file)))
	for _, a := range answers {
		if isRestored && !a.Archived {
			continue
		}
		if got := printed(t, c, a.Command); !containsReleased(got, a.Printed, isRestored) {
			t.Errorf("hawser %s printed\n%v\nand the release printed\n%v", a.Command, got, a.Printed)
		}
	}
}

func writeAnswers(t *testing.T, name string, answers []releasedAnswer) {
	t.Helper()
	text, err := json.MarshalIndent(answers, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	compat.Write(t, name, append(text, '\n'))
}

// containsReleased reports whether the current JSON value contains everything in the JSON value that a release
// printed. The current value may have more keys. If isRestored is true, the current value may lack
// the one flag that archives do not preserve (see docs/reference/backup.md).
func containsReleased(now, was any, isRestored bool) bool {
	switch was := was.(type) {
	case map[string]any:
		now, ok := now.(map[string]any)
		for key := range was {
			ok = ok && (isRestored && key == "moved_messages" || containsReleased(now[key], was[key], isRestored))
		}
		return ok
	case []any:
		now, ok := now.([]any)
		ok = ok && len(now) == len(was)
		for i := range was {
			ok = ok && containsReleased(now[i], was[i], isRestored)
		}
		return ok
	}
	return now == was
}

// printed runs a command line that must succeed, and returns its output: JSON values, or else text.
func printed(t *testing.T, c *hawsertest.Cluster, line string) any {
	t.Helper()
	env := map[string]string{"HAWSER_ENDPOINTS": c.Endpoint(0), "HAWSER_OUTPUT": "json", "HAWSER_TIMEOUT": "2m"}
	return decodePrinted(t, line, command(t, env, strings.Fields(line)...))
}

// decodePrinted is like [printed] for a command line that has already run.
func decodePrinted(t *testing.T, line string, got cmdtest.Result) any {
	t.Helper()
	if got.Code != cmdutil.ExitOK {
		t.Fatalf("hawser %s: %+v", line, got)
	}
	values := []any{}
	for dec := json.NewDecoder(strings.NewReader(got.Stdout)); dec.More(); {
		values = append(values, nil)
		if dec.Decode(&values[len(values)-1]) != nil {
			return got.Stdout
		}
	}
	return values
}

func startAtMaxLevel(t *testing.T) *hawsertest.Cluster {
	t.Helper()
	c := hawsertest.StartCluster(t, 1)
	simtest.AwaitLevel(t, c.Client())
	return c
}

// recordData fills a node with data, and records its archive, its command outputs and its data
// directory. The node is restarted halfway and killed at the end, so that both the storage engine
// and the log contain data.
func recordData(t *testing.T) {
	t.Helper()
	c, file := startAtMaxLevel(t), filepath.Join(t.TempDir(), "file")
	state := strings.Repeat("A hawser is a heavy rope. ", 12)
	for line := range strings.Lines(`state save crew/a -f FILE --label step=1 --content-type text/plain
		state save crew/a -f FILE --label step=2
		state save crew/a -f FILE
		state save crew/a -f FILE
		state save crew/Jörg -f FILE
		state save crew/a -f FILE --namespace other
		state pin crew/a 2
		effect run crew/a paid -- echo receipt
		agent fork crew/a@2 crew/fork
		message send crew/a -f FILE --label kind=task
		message send crew/a -f FILE
		cut create before --prefix crew --label first
		RESTART
		state save crew/a -f FILE --consume 1
		state remove crew/a 3
		state rollback crew/a 2
		effect run crew/a mailed -- echo sent
		state save crew/gone -f FILE
		agent delete crew/gone
		retention set crew/ --keep-last 100
		limits set --namespace other --versions 1000
		token create robot
		access grant robot write crew
		snapshot save FILE --all-namespaces --force`) {
		if line = strings.TrimSpace(line); line == "RESTART" {
			c.Stop(0)
			c.Restart(0)
			continue
		}
		state += line
		if err := os.WriteFile(file, []byte(state), 0o600); err != nil {
			t.Fatal(err)
		}
		printed(t, c, strings.ReplaceAll(line, "FILE", file))
	}
	compat.Write(t, "archive.hawser", compat.Read(t, file))

	var answers []releasedAnswer
	for _, line := range []string{
		"state restore crew/a", "state restore crew/a --version 1", "state restore crew/a --version 4", "state restore crew/fork",
		"state restore crew/Jörg", "state restore crew/a --namespace other", "state versions crew/a", "state versions crew/fork",
		"message list crew/a", "effect list crew/a", "effect list crew/fork", "effect run crew/a paid -- false",
		"cut show before", "retention show crew/",
	} {
		answers = append(answers, releasedAnswer{line, true, printed(t, c, line)})
	}
	for _, line := range []string{"agent list --all-namespaces", "limits show --namespace other", "token list", "access list"} {
		answers = append(answers, releasedAnswer{line, false, printed(t, c, line)})
	}
	writeAnswers(t, "answers.json", answers)
	c.Kill(0)
	compat.WriteData(t, c.Config(0).DataDir)
}
