// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Claim: a merge rests only while the node commits and nobody waits for the merge. A flush never rests.
func TestMerge_Rests(t *testing.T) {
	d := mustOpen(t, "db", small(vfs.NewMem()))
	defer d.Close()
	synctest.Test(t, func(t *testing.T) {
		expect := func(when string, category vfs.DiskWriteCategory, want time.Duration) {
			f := &tableFile{File: slowSync{}, merge: d.mergeOf(category)}
			_, _ = f.Write(make([]byte, tableBuffer))
			time.Sleep(time.Millisecond) // the work
			began := time.Now()
			_, _ = f.Write([]byte{1})
			if rest := time.Since(began); rest != want {
				t.Errorf("%s: it rests for %s, want %s", when, rest, want)
			}
		}
		expect("idle", mergeCategory, 0)
		d.disk.Pacer.Committed(time.Millisecond)
		expect("beside commits", mergeCategory, mergeShare*time.Millisecond)
		expect("a flush", vfs.WriteCategoryUnspecified, 0)
		d.compacting.Add(1)
		expect("while a caller waits", mergeCategory, 0)
	})
}

// categories notes for what Pebble creates tables.
type categories struct {
	vfs.FS
	seen sync.Map
}

func (c *categories) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		c.seen.Store(category, true)
	}
	return c.FS.Create(name, category)
}

// Claim: Pebble calls the writes of merges, and no others, by mergeCategory.
func TestMerge_Category(t *testing.T) {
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
	_, byFlush := fs.seen.Load(mergeCategory)
	if err := d.CompactAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, byMerge := fs.seen.Load(mergeCategory); byFlush || !byMerge {
		t.Errorf("the category was used by a flush: %v, by a merge: %v", byFlush, byMerge)
	}
}
