// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/proc/procfs"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/snapshot"
)

// versionsEnv names the variable that sets the number of versions in TestLongHistory.
const versionsEnv = "HAWSER_TEST_ARCHIVE_VERSIONS"

var longAgent = hawser.AgentID{Namespace: "default", Name: "long"}

func smallState(version uint64) []byte { return fmt.Appendf(nil, `{"Steps":%d}`, version) }

// onDisk returns the archive that write puts into a temporary file.
func onDisk(tb testing.TB, write func(io.Writer) error) *snapshot.Archive {
	tb.Helper()
	file := must(os.Create(filepath.Join(tb.TempDir(), "long.hawser")))
	tb.Cleanup(func() { _ = file.Close() })
	if err := write(file); err != nil {
		tb.Fatal(err)
	}
	return must(snapshot.Open(file, must(file.Stat()).Size()))
}

// longHistory returns an archive of one agent whose versions are each stored whole, as small states are.
func longHistory(tb testing.TB, versions uint64) *snapshot.Archive {
	tb.Helper()
	return onDisk(tb, func(out io.Writer) error {
		now := time.Now()
		w := must(snapshot.NewWriter(out, snapshot.Header{Generation: 1, Revision: hawser.Revision(versions), CreatedAt: now, Work: true}))
		err := w.Append(&snapshot.Agent{ID: longAgent, Head: versions, Live: versions, Versions: versions, Created: now.UnixNano()})
		for n := uint64(1); n <= versions && err == nil; n++ {
			err = errors.Join(w.Append(&snapshot.Segment{ID: n}), w.Append(&snapshot.Content{Segment: n, Content: record.EncodeKeyframe(smallState(n))}))
		}
		for n := uint64(1); n <= versions && err == nil; n++ {
			state := smallState(n)
			v := &snapshot.Version{
				Kind: hawser.RequestSave, Segment: n,
				Number: n, Parent: n - 1, State: hawser.VersionLive, Revision: hawser.Revision(n), CreatedAt: now,
				Size: int64(len(state)), StoredSize: int64(len(state)), SHA256: sha256.Sum256(state),
			}
			binary.BigEndian.PutUint64(v.Nonce[:], n)
			err = w.Append(v)
		}
		return errors.Join(err, w.Close())
	})
}

// Claim: one agent's long history survives a verified restore, another save, and the next backup.
func TestLongHistory(t *testing.T) {
	testutil.Medium(t)
	versions := uint64(40_000)
	if text := os.Getenv(versionsEnv); text != "" {
		versions = must(strconv.ParseUint(text, 10, 64))
	}
	ctx, conn := t.Context(), hawsertest.Start(t)
	options := Options{Progress: func(step string) Progress {
		t.Log(time.Now().Format(time.TimeOnly), step)
		return noProgress{}
	}}
	if result := must(Restore(ctx, conn, longHistory(t, versions), RestoreOptions{Options: options})); !result.IsCompared {
		t.Error("the restore was not compared")
	}
	must(conn.Agent(longAgent.Name).Save(ctx, smallState(versions+1), client.Overwrite()))

	next := onDisk(t, func(out io.Writer) error {
		_, err := Save(ctx, conn, out, SaveOptions{Options: options})
		return err
	})
	report := must(Verify(ctx, next, options))
	noError(t, report.Err())
	if report.Versions != versions+1 {
		t.Errorf("verified %d versions, want %d", report.Versions, versions+1)
	}
}

// Claim: a node does not fall silent while it prepares a long history, so a client does not give up.
func TestLongHistory_ReportsProgress(t *testing.T) {
	testutil.Medium(t)
	ctx, conn := t.Context(), hawsertest.Start(t)
	must(Restore(ctx, conn, longHistory(t, 40_000), RestoreOptions{}))
	empty := 0
	noError(t, conn.Export(ctx, "", "", func(client.ExportStart) error { return nil }, func([][]byte) error {
		empty--
		return nil
	}, client.OnExportProgress(func() { empty++ })))
	if empty <= 2 {
		t.Errorf("got %d messages without items, want more than the first and the last", empty)
	}
}

// cpuTime returns the CPU time that this process, including its nodes, uses during work.
func cpuTime(b *testing.B, work func()) time.Duration {
	b.Helper()
	runtime.GC()
	before, found := procfs.FindProcess(os.Getpid())
	if !found {
		b.Skip("this system has no /proc to read the CPU time from")
	}
	work()
	after, _ := procfs.FindProcess(os.Getpid())
	return after.CPUTime - before.CPUTime
}

// BenchmarkLongHistory reports the CPU time per version for one agent's history, and for ten times as much.
func BenchmarkLongHistory(b *testing.B) {
	for _, versions := range []uint64{100_000, 1_000_000} {
		archive := longHistory(b, versions)
		measure := func(name string, once func(*testing.B) time.Duration) {
			b.Run(fmt.Sprintf("%s/%d", name, versions), func(b *testing.B) {
				var total time.Duration
				for b.Loop() {
					total += once(b)
				}
				b.ReportMetric(float64(total)/float64(b.N)/float64(versions), "cpu-ns/version")
			})
		}
		measure("verify", func(b *testing.B) time.Duration {
			b.Helper()
			return cpuTime(b, func() {
				if err := must(Verify(b.Context(), archive, Options{})).Err(); err != nil {
					b.Fatal(err)
				}
			})
		})
		measure("restore", func(b *testing.B) time.Duration {
			b.Helper()
			conn := hawsertest.Start(b)
			return cpuTime(b, func() { must(Restore(b.Context(), conn, archive, RestoreOptions{})) })
		})
	}
}
