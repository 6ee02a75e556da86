// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"cmp"
	"compress/zlib"
	"encoding/gob"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/zstd"

	"github.com/hawserdb/hawser/fsm"
)

// scripts/record-logs.sh copies this file into a release's tree, and runs the tests of fsm twice. The
// first run collects the logs that the tests and their generators apply. The second run is
// TestRecordLogs, which needs a process whose coverage counters are still zero.
var (
	collectTo   = flag.String("record.collect", "", "write the logs that the tests apply to this `file`")
	collectedIn = flag.String("record.from", "", "read the collected logs from this `file`")
	recordTo    = flag.String("record.to", "", "write the recording to this `file`")
)

// A log is cut at these limits, which keep the recording small and its replay quick.
const (
	maxCollectedBytes   = 256 << 10
	maxCollectedEntries = 1500
	maxCompressedBytes  = 4 << 10
)

// collectedLog holds entries that a test has applied to an empty machine.
type collectedLog struct {
	Test    string
	Bytes   int
	Entries []fsm.Entry
}

// tappedEntry is a node in the tree of all logs. Logs with a common prefix share its nodes.
type tappedEntry struct {
	entry          fsm.Entry
	parent         *tappedEntry
	test           string
	bytes, entries int // of the log up to here
	hasChild       bool
}

// logCollector links entries by their digests, so a log continues across restarts and swaps.
type logCollector struct {
	mu       sync.Mutex
	byDigest map[uint64]*tappedEntry
}

func TestMain(m *testing.M) {
	flag.Parse()
	if *collectTo == "" {
		m.Run()
		return
	}
	c := &logCollector{byDigest: map[uint64]*tappedEntry{0: {}}}
	fsm.Tap = c.add
	m.Run()
	var encoded bytes.Buffer
	if err := gob.NewEncoder(&encoded).Encode(c.logs()); err != nil {
		log.Fatal(err)
	}
	if err := os.WriteFile(*collectTo, encoded.Bytes(), 0o600); err != nil {
		log.Fatal(err)
	}
}

func (c *logCollector) add(e fsm.Entry, before, after uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	parent := c.byDigest[before]
	if parent == nil || c.byDigest[after] != nil {
		return
	}
	if parent.bytes+len(e.Data) > maxCollectedBytes || parent.entries == maxCollectedEntries {
		return
	}
	e.Data = bytes.Clone(e.Data)
	parent.hasChild = true
	c.byDigest[after] = &tappedEntry{
		entry: e, parent: parent, test: callingTest(), bytes: parent.bytes + len(e.Data), entries: parent.entries + 1,
	}
}

// callingTest returns the name of the test function on the caller's stack.
func callingTest() string {
	var stack [64]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(0, stack[:])])
	for {
		frame, more := frames.Next()
		if _, name, ok := strings.Cut(frame.Function, ".Test"); ok {
			name, _, _ = strings.Cut(name, ".")
			return name
		}
		if !more {
			return "unnamed"
		}
	}
}

// logs returns the log that ends in each leaf of the tree, smallest first.
func (c *logCollector) logs() []collectedLog {
	var logs []collectedLog
	for _, leaf := range c.byDigest {
		if leaf.hasChild {
			continue
		}
		l := collectedLog{Test: leaf.test, Bytes: leaf.bytes}
		for n := leaf; n.parent != nil; n = n.parent {
			l.Entries = append(l.Entries, n.entry)
		}
		slices.Reverse(l.Entries)
		logs = append(logs, l)
	}
	slices.SortFunc(logs, func(a, b collectedLog) int {
		return cmp.Or(cmp.Compare(a.Bytes, b.Bytes), cmp.Compare(a.Test, b.Test))
	})
	return logs
}

// TestRecordLogs applies the collected logs to empty machines, and keeps each log up to its last entry
// that ran a new statement. It first applies all logs at the release's own level. It then applies
// them unchanged, which adds the logs that raise the level over existing data.
func TestRecordLogs(t *testing.T) {
	if *recordTo == "" {
		t.Skip("-record.to is not set")
	}
	encoded, err := os.ReadFile(*collectedIn)
	if err != nil {
		t.Fatal(err)
	}
	var collected []collectedLog
	if err := gob.NewDecoder(bytes.NewReader(encoded)).Decode(&collected); err != nil {
		t.Fatal(err)
	}
	var recording []generatedLog
	entries := 0
	keep := func(name string, log []fsm.Entry) {
		if kept := coveringPrefix(t, log); len(kept) > 0 {
			recording = append(recording, generatedLog{Name: name, Entries: kept})
			entries += len(kept)
		}
	}
	for i := range collected {
		collected[i].Entries = smallPrefix(t, collected[i].Entries)
	}
	for _, l := range collected {
		keep(l.Test, atMaxLevel(l.Entries))
	}
	for _, l := range collected {
		keep(l.Test+"-own-levels", l.Entries)
	}
	text, err := json.Marshal(recording)
	if err != nil {
		t.Fatal(err)
	}
	compressor, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(*recordTo, compressor.EncodeAll(text, nil), 0o644); err != nil {
		t.Fatal(err)
	}
	fmt.Printf("level %d: kept %d of %d logs, with %d entries\n", fsm.MaxLevel, len(recording), len(collected), entries)
}

// smallPrefix returns the first entries of log that compress to at most maxCompressedBytes.
func smallPrefix(t *testing.T, log []fsm.Entry) []fsm.Entry {
	var compressed bytes.Buffer
	w := zlib.NewWriter(&compressed)
	for i, e := range log {
		_, err := w.Write(e.Data)
		if err := errors.Join(err, w.Flush()); err != nil {
			t.Fatal(err)
		}
		if compressed.Len() > maxCompressedBytes {
			return log[:i]
		}
	}
	return log
}

// atMaxLevel returns log with a new first entry, which raises the level to the release's.
func atMaxLevel(log []fsm.Entry) []fsm.Entry {
	raised := []fsm.Entry{command(1, 0, &fsm.RaiseLevel{Level: fsm.MaxLevel})}
	for _, e := range log {
		e.Index++
		raised = append(raised, e)
	}
	return raised
}

// coveringPrefix applies log, and returns its entries up to the last one that increased the coverage.
func coveringPrefix(t *testing.T, log []fsm.Entry) []generatedEntry {
	m, err := fsm.Open("state", fsm.Options{FS: vfs.NewMem(), CacheBytes: 1 << 20, MemTableBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	var applied []generatedEntry
	needed, covered := 0, testing.Coverage()
	for _, e := range log {
		out, err := m.Apply([]fsm.Entry{e})
		if err != nil { // the test has simulated a later release, or changed the state outside the log
			break
		}
		applied = append(applied, generatedEntry{
			Index: e.Index, Term: e.Term, Data: e.Data, Digest: out[0].Digest, Results: resultFields(out[0].Results),
		})
		if now := testing.Coverage(); now > covered {
			needed, covered = len(applied), now
		}
	}
	return applied[:needed]
}
