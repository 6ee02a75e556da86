// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Claim: compactions and flushes pause only while the node is committing and no caller waits for
// them. A flush stops pausing before the next memtable is full.
func TestWritePacer(t *testing.T) {
	d := mustOpen(t, "db", small(vfs.NewMem()))
	defer d.Close()
	synctest.Test(t, func(t *testing.T) {
		expect := func(when string, category vfs.DiskWriteCategory, want time.Duration) {
			f := &tableFile{File: slowSync{}, pacer: &writePacer{d, category, time.Now()}}
			_, _ = f.Write(make([]byte, tableBuffer))
			time.Sleep(time.Millisecond) // simulate the time spent writing
			began := time.Now()
			_, _ = f.Write([]byte{1})
			if rest := time.Since(began); rest != want {
				t.Errorf("%s: it rests for %s, want %s", when, rest, want)
			}
		}
		expect("idle", compactionCategory, 0)
		d.disk.Pacer.Committed(time.Millisecond)
		expect("beside commits", compactionCategory, unpacedL0*time.Millisecond)
		d.disk.Pacer.Committed(time.Millisecond)
		expect("a flush", flushCategory, flushPauseFactor*time.Millisecond)
		expect("another table", vfs.WriteCategoryUnspecified, 0)
		d.sinceFlush.Store(d.opts.MemTableBytes / 2)
		expect("a late flush", flushCategory, 0)
		d.waiting.Add(1)
		expect("while a caller waits", compactionCategory, 0)
	})
}

// categories records the write category of each table that Pebble creates.
type categories struct {
	vfs.FS
	seen sync.Map
	// onTable is called before each table; it may be nil.
	onTable func()
}

func (c *categories) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		c.seen.Store(category, true)
		if c.onTable != nil {
			c.onTable()
		}
	}
	return c.FS.Create(name, category)
}

// Claim: Pebble uses compactionCategory for compactions only, and flushCategory for flushes.
func TestWritePacer_Categories(t *testing.T) {
	fs := &categories{FS: vfs.NewMem()}
	d := mustOpen(t, "db", small(fs))
	defer d.Close()
	for range 2 {
		b := d.NewBatch()
		b.Set([]byte("key"))
		if err := b.Commit(); err != nil {
			t.Fatal(err)
		}
		if err := d.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	if _, ok := fs.seen.Load(flushCategory); !ok {
		t.Error("no flush has used its category")
	}
	_, byFlush := fs.seen.Load(compactionCategory)
	if err := d.CompactAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, byMerge := fs.seen.Load(compactionCategory); byFlush || !byMerge {
		t.Errorf("the category was used by a flush: %v, by a merge: %v", byFlush, byMerge)
	}
}

// Claim: the more L0 sublevels there are, the less a compaction pauses. A caller of Flush or
// Checkpoint is counted in DB.waiting while the flush writes its table.
func TestWritePacer_Backlog(t *testing.T) {
	var d *DB
	var waiting atomic.Int64
	fs := &categories{FS: vfs.NewMem(), onTable: func() { waiting.Store(d.waiting.Load()) }}
	d = mustOpen(t, "db", small(fs))
	defer d.Close()
	merge := &writePacer{d: d, category: compactionCategory}
	for i, flush := range []func() error{d.Flush, func() error { return d.Checkpoint("copy") }} {
		b := d.NewBatch()
		b.Set([]byte("key"))
		waiting.Store(0)
		if err := errors.Join(b.Commit(), flush()); err != nil {
			t.Fatal(err)
		}
		if want := unpacedL0 - 1 - i; merge.factor() != want || waiting.Load() != 1 {
			t.Errorf("after flush %d: the share is %d, want %d; %d callers waited", i+1, merge.factor(), want, waiting.Load())
		}
	}
}
