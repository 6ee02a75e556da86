// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil"
)

// openWithBlobs opens a store that separates large values and flushes after a few of them.
func openWithBlobs(t *testing.T, files vfs.FS, dir string) *DB {
	t.Helper()
	opts := small(files)
	opts.MemTableBytes = 2 << 20
	d := mustOpen(t, dir, opts)
	d.SeparateLongValues()
	return d
}

// largeValue returns an incompressible large value for key.
func largeValue(key string) string {
	var seed [32]byte
	copy(seed[:], key)
	value := make([]byte, minBlobValue)
	_, _ = rand.NewChaCha8(seed).Read(value) // never fails
	return string(value)
}

func deleteRange(t *testing.T, d *DB, from, to string) {
	t.Helper()
	b := d.NewBatch()
	b.DeleteRange([]byte(from), []byte(to))
	must(t, b.Commit())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Claim: compactions do not rewrite large values, and deleted values count as garbage.
func TestBlob_ValuesAreWrittenOnce(t *testing.T) {
	const values = 64
	d := openWithBlobs(t, vfs.NewMem(), "db")
	for i := range values {
		key := fmt.Sprintf("p%02d", i*27%values) // spread the keys, so that the key ranges of all flushes overlap
		set(t, d, key, largeValue(key), "a", key, "z", key)
	}
	must(t, d.CompactAll(t.Context()))
	if m := d.Metrics(); m.Compactions == 0 || m.FlushedBytes+m.CompactedBytes > values*minBlobValue*21/20 {
		t.Errorf("%d bytes flushed and %d written by %d merges, of %d", m.FlushedBytes, m.CompactedBytes, m.Compactions, values*minBlobValue)
	}
	held, err := d.Snapshot() // prevents a compaction before the test checks
	must(t, err)
	for i := 0; i < values; i += 2 {
		deleteRange(t, d, fmt.Sprintf("p%02d", i), fmt.Sprintf("p%02d", i+1))
	}
	must(t, d.Flush())
	eventually(t, func() bool { return d.Metrics().GarbageBytes > values*minBlobValue/4 })
	must(t, errors.Join(held.Close(), d.Close()))
}

// Claim: with large values, the store, its checkpoints and its state after a power failure contain
// the committed data, and compaction erases deleted values. Method: compare random operations
// against a map.
func TestBlob_KeepsWhatWasCommitted(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	files, model := vfs.NewCrashableMem(), map[string]bool{}
	d := openWithBlobs(t, files, "db")
	check := func(what string, d *DB) {
		t.Helper()
		var want strings.Builder
		for _, key := range slices.Sorted(maps.Keys(model)) {
			want.WriteString(key + "=" + largeValue(key) + " ")
		}
		if scan(t, d, "p", "q") != want.String() {
			t.Fatalf("%s has other values", what)
		}
	}
	for step := range 80 {
		upload := fmt.Sprintf("p%02d", rng.IntN(16))
		switch rng.IntN(12) {
		default:
			for part := range 1 + rng.IntN(3) {
				key := fmt.Sprint(upload, "/", step, "/", part)
				set(t, d, key, largeValue(key))
				model[key] = true
			}
		case 0, 1, 2, 3:
			deleteRange(t, d, upload, upload+"0")
			maps.DeleteFunc(model, func(key string, _ bool) bool { return strings.HasPrefix(key, upload) })
		case 4:
			dir := fmt.Sprint("copy", step)
			must(t, d.Checkpoint(dir))
			other := openWithBlobs(t, files, dir)
			check("a checkpoint", other)
			must(t, errors.Join(other.Close(), files.RemoveAll(dir)))
		case 5: // the power failure interrupts the blob rewrites that the compaction caused
			must(t, errors.Join(d.Flush(), d.Compact(t.Context(), Range{From: []byte("p"), To: []byte("q")})))
			files = files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng})
			must(t, d.Close())
			d = openWithBlobs(t, files, "db")
			check("the store after a power cut", d)
		}
	}
	must(t, d.CompactAll(t.Context()))
	check("the store", d)
	eventually(t, func() bool { return pebbleDB(d).Metrics().BlobFiles.ValueSize <= uint64(len(model))*minBlobValue })
	must(t, d.Close())
}

// blobStore creates a store with four large values in one blob file and returns the file's path.
func blobStore(t *testing.T, dir string) string {
	t.Helper()
	d := openWithBlobs(t, nil, dir)
	set(t, d, "p1", largeValue("p1"), "p2", largeValue("p2"), "p3", largeValue("p3"), "p4", largeValue("p4"))
	must(t, d.Close())
	blobs, err := filepath.Glob(filepath.Join(dir, "*"+blobSuffix))
	if err != nil || len(blobs) != 1 {
		t.Fatal(blobs, err)
	}
	return blobs[0]
}

// Claim: a compaction erases a deleted value from the disk, even if its blob file also contains
// live values.
func TestBlob_CompactionErases(t *testing.T) {
	dir := t.TempDir()
	blobStore(t, dir)
	d := openWithBlobs(t, nil, dir)
	if size := d.Metrics().DiskBytes; size/minBlobValue != 4 {
		t.Errorf("the store says that it has %d bytes after a start", size)
	}
	deleteRange(t, d, "p2", "p3")
	must(t, d.CompactAll(t.Context()))
	must(t, d.Close())
	if gone, kept := filesWith(t, dir, largeValue("p2")[:64]), filesWith(t, dir, largeValue("p3")[:64]); len(gone) != 0 || len(kept) != 1 {
		t.Errorf("the deleted value is in %v, another one in %v", gone, kept)
	}
}

// Claim: a damaged blob file fails the engine with the file's name, whether it is found by a read
// or by a background rewrite, where Pebble would panic.
func TestBlob_DamageFailsTheEngine(t *testing.T) {
	flip := func(back int) func([]byte) []byte {
		return func(b []byte) []byte { b[len(b)-back] ^= 1; return b }
	}
	for name, change := range map[string]func([]byte) []byte{
		"value": flip(minBlobValue * 3 / 2), "index": flip(blobFooter + 8), "footer": flip(10), "missing": nil,
		"emptied": func([]byte) []byte { return nil },
		"halved":  func(b []byte) []byte { return b[:len(b)/2] },
		"zeroed":  func(b []byte) []byte { return make([]byte, len(b)) },
	} {
		for _, finder := range []string{"read", "rewrite"} {
			dir := t.TempDir()
			blob := blobStore(t, dir)
			b, err := os.ReadFile(blob)
			must(t, errors.Join(err, os.Remove(blob)))
			if change != nil {
				must(t, os.WriteFile(blob, change(b), 0o600))
			}
			if change == nil {
				_, err := Open(dir, small(nil))
				if e, ok := errors.AsType[*halt.Error](err); !ok || e.Reason != halt.Damaged {
					t.Errorf("a store without its blob file: %v", err)
				}
				dir = t.TempDir() // now rename the blob file instead, so that Open does not notice the loss
				blob = blobStore(t, dir)
				must(t, os.Rename(blob, filepath.Join(dir, "000999"+blobSuffix)))
			}
			d := openWithBlobs(t, nil, dir)
			if finder == "read" {
				_, _, err = d.Get([]byte("p3"))
			} else {
				deleteRange(t, d, "p1", "p2")
				_ = d.CompactAll(t.Context()) // CompactAll may return before the blob rewrite fails
				eventually(t, func() bool { err = d.check(); return err != nil })
			}
			if e, ok := errors.AsType[*halt.Error](err); !ok || e.Reason != halt.Damaged || e.Where != blob && change != nil {
				t.Errorf("%s, %s: %v", name, finder, err)
			}
		}
	}
}

// Claim: a disk error during a flush or blob rewrite fails the engine without a panic or retry.
func TestBlob_RefusedCallFailsTheEngine(t *testing.T) {
	for _, kind := range []errorfs.OpKind{errorfs.OpCreate, errorfs.OpFileWrite, errorfs.OpFileSyncData, errorfs.OpOpen, errorfs.OpFileReadAt} {
		for _, from := range []int64{1, 3} { // fail from the first call on, or from a call in the middle of the file
			isOnce := kind == errorfs.OpCreate || kind == errorfs.OpOpen || kind == errorfs.OpFileSyncData
			if isOnce && from > 1 {
				continue
			}
			var on atomic.Bool
			var calls atomic.Int64
			files := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if on.Load() && op.Kind == kind && strings.HasSuffix(op.Path, blobSuffix) && calls.Add(1) >= from {
					return errors.New("the disk is gone")
				}
				return nil
			}))
			for _, work := range []string{"rewrite", "flush"} {
				if work == "flush" && (kind == errorfs.OpOpen || kind == errorfs.OpFileReadAt) {
					continue
				}
				on.Store(work == "flush")
				calls.Store(0)
				d := openWithBlobs(t, files, work)
				set(t, d, "p1", largeValue("p1"), "p2", largeValue("p2"), "p3", largeValue("p3"), "p4", largeValue("p4"))
				if err := d.Flush(); err == nil {
					on.Store(true)
					deleteRange(t, d, "p1", "p2")
					_ = d.CompactAll(t.Context()) // CompactAll may return before the blob rewrite fails
				}
				eventually(t, func() bool { return d.check() != nil })
			}
		}
	}
}

// slowSync is a file whose sync takes a millisecond.
type slowSync struct{ vfs.File }

func (slowSync) Write(b []byte) (int, error)            { return len(b), nil }
func (slowSync) WriteAt(b []byte, _ int64) (int, error) { return len(b), nil }
func (slowSync) SyncData() error                        { time.Sleep(time.Millisecond); return nil }

// Claim: blob file writes are paced only while the node is committing and the flush keeps up. If syncs
// are slow, the file is synced in larger chunks.
func TestPacedBlobFile(t *testing.T) {
	d := mustOpen(t, "db", small(vfs.NewMem()))
	defer d.Close()
	synctest.Test(t, func(t *testing.T) {
		f, piece := &pacedBlobFile{File: slowSync{}, d: d}, bytes.Repeat([]byte{1}, minBlobValue)
		expect := func(when string, want time.Duration) {
			began := time.Now()
			_, _ = f.Write(piece)
			_, _ = f.WriteAt(piece, 0) // the encryption layer uses WriteAt
			if took := time.Since(began); took != want {
				t.Errorf("%s: two pieces take %s, want %s", when, took, want)
			}
		}
		expect("idle", 0)
		d.disk.Pacer.Committed(time.Millisecond)
		expect("beside slow commits", 2*time.Millisecond)
		d.disk.Pacer.Committed(100 * time.Microsecond)
		expect("beside fast commits", 4*time.Millisecond)
		d.sinceFlush.Store(d.opts.MemTableBytes + 1)
		expect("with the next memtable full", 0)
	})
}
