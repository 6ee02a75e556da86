// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// releasedLogs names the file with the Raft log entries that the test scripts produced in a
// release, each with the release's replica digest after it. maxLog limits the entries to 48 KiB per
// script.
const (
	releasedLogs = "logs.json.gz"
	maxLog       = 48 << 10
)

type releasedEntry struct {
	Index  uint64 `json:"index"`
	Data   []byte `json:"data"`
	Digest uint64 `json:"digest"`
}

// This binary must reach the same state as a release after each of that release's log entries,
// because both binaries run side by side during a rolling upgrade.
func TestReleased_Logs(t *testing.T) {
	testutil.Medium(t)
	if compat.Writing() {
		writeLogs(t)
	}
	for name, log := range readLogs(t) {
		t.Run(name, func(t *testing.T) {
			m := open(t, t.TempDir(), fsm.Options{})
			for _, e := range log {
				out, err := m.Apply([]fsm.Entry{{Index: e.Index, Term: 1, Kind: fsm.EntryCommand, Data: e.Data}})
				if err != nil {
					t.Fatal(err)
				}
				if out[0].Digest != e.Digest {
					t.Fatalf("entry %d with %T and others leaves another state than in the release: a new rule applies from a new feature level on, see Levels in doc.go",
						e.Index, out[0].Commands[0])
				}
			}
		})
	}
}

// Claim: raising a limit in the public packages changes no rule of the machine. Method: run the
// tests of rules and logs with all those limits doubled.
func TestReleased_LimitsMayRise(t *testing.T) {
	testutil.Long(t)
	if compat.Writing() {
		t.Skip("it runs the other tests again")
	}
	overlay, dir := map[string]string{}, t.TempDir()
	files, err := filepath.Glob("../*.go")
	if err != nil {
		t.Fatal(err)
	}
	limit := regexp.MustCompile(`(?m)^(\t(?:Max\w+|IdempotencyWindow|SessionTime) += )([^/\n]+)`)
	raised := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		n := len(limit.FindAll(text, -1))
		if n == 0 || strings.HasSuffix(file, "_test.go") {
			continue
		}
		raised += n
		from, err := filepath.Abs(file)
		if err != nil {
			t.Fatal(err)
		}
		overlay[from] = filepath.Join(dir, filepath.Base(file))
		if err := os.WriteFile(overlay[from], limit.ReplaceAll(text, []byte("${1}2 * (${2})")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if raised < 50 {
		t.Fatalf("only %d limits found", raised)
	}
	text, err := json.Marshal(map[string]any{"Replace": overlay})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-run", "^(TestReleased_(Rules|Logs|GeneratedLogs)|TestCheckDigest_SameEntriesSameWrites)$", ".")
	cmd.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+file)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("with %d limits raised: %v\n%s", raised, err, out)
	}
}

func writeLogs(t *testing.T) {
	t.Helper()
	logs := map[string][]releasedEntry{}
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		t.Helper()
		var log []releasedEntry
		size := 0
		s := &script{t: t, dir: t.TempDir(), applied: func(e fsm.Entry, a fsm.Applied) {
			if size += len(e.Data); size <= maxLog {
				log = append(log, releasedEntry{e.Index, e.Data, a.Digest})
			}
		}}
		s.m = open(t, s.dir, fsm.Options{})
		datadriven.RunTest(t, path, s.run)
		if s.m.Info().Level <= fsm.MaxLevel { // omit the log of a script that simulates a feature level above this binary's
			logs[filepath.Base(path)] = log
		}
	})
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if err := json.NewEncoder(w).Encode(logs); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	compat.Write(t, releasedLogs, packed.Bytes())
}

// readLogs returns the Raft log entries that the test scripts produced in each release, keyed by
// the release's commit and the script's name.
func readLogs(t *testing.T) map[string][]releasedEntry {
	t.Helper()
	all := map[string][]releasedEntry{}
	for _, file := range compat.Files(t, releasedLogs) {
		r, err := gzip.NewReader(bytes.NewReader(compat.Read(t, file)))
		if err != nil {
			t.Fatal(err)
		}
		var logs map[string][]releasedEntry
		if err := json.NewDecoder(r).Decode(&logs); err != nil {
			t.Fatal(err)
		}
		for name, log := range logs {
			all[compat.Commit(file)+"/"+name] = log
		}
	}
	return all
}
