// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/zstd"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// Claim: the rules of every released level are unchanged, so unapplied entries in an old data directory
// have the effect that they had on the other replicas. Method: replay the logs that
// scripts/record-logs.sh has selected from each release's tests, and compare every digest and result.
func TestReleased_GeneratedLogs(t *testing.T) {
	testutil.Medium(t)
	testutil.SkipUnderRace(t)
	if compat.Writing() {
		t.Skip("scripts/record-logs.sh records these logs")
	}
	for _, file := range compat.FilesOfAll(t, "generated-logs.json.zst") {
		t.Run(compat.Commit(file), func(t *testing.T) {
			logs := readGeneratedLogs(t, file)
			known := recordedFields(logs)
			for _, log := range logs {
				t.Run(log.Name, func(t *testing.T) { replayGenerated(t, log, known) })
			}
		})
	}
}

// replayGenerated compares the digests, and the known fields of the results.
func replayGenerated(t *testing.T, log generatedLog, known map[string]bool) {
	t.Helper()
	m := open(t, "state", fsm.Options{FS: vfs.NewMem(), CacheBytes: 1 << 20, MemTableBytes: 1 << 20})
	for _, e := range log.Entries {
		out, err := m.Apply([]fsm.Entry{{Index: e.Index, Term: e.Term, Kind: fsm.EntryCommand, Data: e.Data}})
		if err != nil {
			t.Fatal(err)
		}
		got := slices.DeleteFunc(resultFields(out[0].Results), func(line string) bool { return !known[fieldOf(line)] })
		if !slices.Equal(got, e.Results) && !slices.ContainsFunc(e.Results, isPlaceholder) {
			t.Errorf("entry %d, which begins with %T, has the results\n%v\nand in the release\n%v", e.Index, out[0].Commands[0], got, e.Results)
		}
		if out[0].Digest != e.Digest {
			t.Fatalf("entry %d, which begins with %T, writes other data at level %d than the release: see Levels in doc.go",
				e.Index, out[0].Commands[0], m.Info().Level)
		}
	}
}

var placeholder = fmt.Sprint(".Effect.Result=", crc32.ChecksumIEEE([]byte(hawser.EffectResultNotKept)))

// isPlaceholder reports whether a release up to 0.1.0 has returned the placeholder for an effect's dropped
// result. Later releases store the same data, but return an error instead of that text.
func isPlaceholder(line string) bool { return strings.HasSuffix(line, placeholder) }

// recordedFields returns the fields that occur in a release's results. Later releases may add fields.
func recordedFields(logs []generatedLog) map[string]bool {
	known := map[string]bool{}
	for _, log := range logs {
		for _, e := range log.Entries {
			for _, line := range e.Results {
				known[fieldOf(line)] = true
			}
		}
	}
	return known
}

// fieldOf returns the path in a line of [resultFields], without indexes and map keys.
func fieldOf(line string) string {
	path, _, _ := strings.Cut(line, "=")
	var field strings.Builder
	for part := range strings.SplitSeq(path, "]") {
		name, _, _ := strings.Cut(part, "[")
		field.WriteString(name)
	}
	return field.String()
}

func readGeneratedLogs(t *testing.T, file string) []generatedLog {
	t.Helper()
	text, err := zstd.DecodeTo(nil, compat.Read(t, file))
	if err != nil {
		t.Fatal(err)
	}
	var logs []generatedLog
	if err := json.Unmarshal(text, &logs); err != nil {
		t.Fatal(err)
	}
	if len(logs) == 0 {
		t.Fatalf("%s contains no log", file)
	}
	return logs
}
