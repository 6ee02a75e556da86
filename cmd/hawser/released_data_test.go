// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/binary"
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
	"github.com/hawserdb/hawser/snapshot"
)

// Claim: the data directory and the archive of a release open without loss. Method: a node on the
// directory, and a cluster restored from the archive, print the same output as the released binary.
func TestReleased_Data(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	aged.Exempt(t, "the clusters start from recorded data")
	if compat.Writing() {
		recordData(t)
	}
	for _, file := range compat.FilesOfAll(t, "answers.json") {
		compare := func(t *testing.T, c *hawsertest.Cluster, isRestored bool) {
			t.Helper()
			compareAnswers(t, c, file, isRestored)
			printed(t, c, "state verify crew/a")
			printed(t, c, "state rollback crew/a 1")
		}
		t.Run(compat.Commit(file)+"/directory", func(t *testing.T) {
			dir := compat.Data(t, compat.Commit(file))
			if compat.Commit(file) == "4d792ae" { // this recording is one node of three
				old := dir
				dir = filepath.Join(t.TempDir(), "recovered")
				want(t, cmdutil.ExitOK, "", "cluster", "recover", old, "--into", dir, "--name", "n1", "--yes")
			}
			compare(t, hawsertest.StartCluster(t, 1, func(cfg *cluster.Config) { cfg.DataDir = dir }), false)
		})
		t.Run(compat.Commit(file)+"/archive", func(t *testing.T) {
			c := hawsertest.StartCluster(t, 1)
			printed(t, c, "snapshot restore "+filepath.Join(filepath.Dir(file), "archive.hawser"))
			compare(t, c, true)
		})
	}
}

// Claim: a full archive and its increments restore completely, in every format that a release has
// written. Method: a cluster restored from them prints the same output as the release did after its
// last increment. tests/releases has the recorder.
func TestReleased_Increments(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	aged.Exempt(t, "a full restore needs a new cluster")
	formats := map[uint16]bool{}
	for _, file := range compat.Files(t, "increments.tar.zst") {
		t.Run(compat.Commit(file), func(t *testing.T) {
			dir := compat.Unpack(t, file)
			increments, err := filepath.Glob(filepath.Join(dir, "*.increment"))
			if err != nil || len(increments) < 2 {
				t.Fatalf("the recording has the increments %v: %v", increments, err)
			}
			formats[binary.BigEndian.Uint16(compat.Read(t, increments[0])[8:])] = true
			c := hawsertest.StartCluster(t, 1)
			printed(t, c, "snapshot restore "+dir)
			compareAnswers(t, c, filepath.Join(filepath.Dir(file), "increments.json"), true)
		})
	}
	for _, format := range []uint16{snapshot.IncrementFormat, snapshot.TxnLogIncrementFormat, snapshot.FenceIncrementFormat} {
		if !formats[format] {
			t.Errorf("no recorded increment has format %d", format)
		}
	}
}

// compareAnswers checks that a cluster prints the answers in a recorded file.
func compareAnswers(t *testing.T, c *hawsertest.Cluster, file string, isRestored bool) {
	t.Helper()
	answers := cmdtest.Decode[[]compat.Answer](t, string(compat.Read(t, file)))
	compat.CheckAnswers(t, answers, isRestored, func(line string) any { return printed(t, c, line) })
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
	return compat.ParseOutput(got.Stdout)
}

// recordData fills a node with data, and records its archive, its command outputs and its data
// directory. The node is restarted halfway and killed at the end, so that both the storage engine
// and the log contain data.
func recordData(t *testing.T) {
	t.Helper()
	c, file := hawsertest.StartCluster(t, 1), filepath.Join(t.TempDir(), "file")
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

	var answers []compat.Answer
	for _, line := range []string{
		"state restore crew/a", "state restore crew/a --version 1", "state restore crew/a --version 4", "state restore crew/fork",
		"state restore crew/Jörg", "state restore crew/a --namespace other", "state versions crew/a", "state versions crew/fork",
		"message list crew/a", "effect list crew/a", "effect list crew/fork", "effect run crew/a paid -- false",
		"cut show before", "retention show crew/",
	} {
		answers = append(answers, compat.Answer{Command: line, Archived: true, Printed: printed(t, c, line)})
	}
	for _, line := range []string{"agent list --all-namespaces", "limits show --namespace other", "token list", "access list"} {
		answers = append(answers, compat.Answer{Command: line, Archived: false, Printed: printed(t, c, line)})
	}
	compat.WriteAnswers(t, "answers.json", answers)
	c.Kill(0)
	compat.WriteData(t, c.Config(0).DataDir)
}
