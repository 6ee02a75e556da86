// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// files returns the content of the files of a log by name.
func files(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	found := map[string][]byte{}
	paths, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range append(paths, filepath.Join(dir, walMetaFile), filepath.Join(dir, markFile)) {
		if found[filepath.Base(path)], err = os.ReadFile(path); err != nil {
			t.Fatal(err)
		}
	}
	return found
}

// fillSegment appends entries of a size until the first segment is full. It returns the index of the
// last entry, and the directory's contents before and after the last append. The contents after the
// append simulate a crash before the next segment was added to the segment list.
func fillSegment(t *testing.T, size int) (last uint64, before, full map[string][]byte) {
	t.Helper()
	c := logConfig(t, t.TempDir(), LogWAL)
	l := mustOpenLog(t, c)
	dir := filepath.Join(c.Dir, walDir)
	for i := uint64(1); ; i++ {
		before = files(t, dir)
		l.store(t, entries(i, i, 1, size))
		full = files(t, dir)
		for end := time.Now().Add(50 * time.Millisecond); len(full) == len(before) && time.Now().Before(end); {
			full = files(t, dir)
		}
		if len(full) == len(before) {
			continue
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		maps.DeleteFunc(full, func(name string, _ []byte) bool { return before[name] == nil }) // drop the file of the next segment
		full[walMetaFile] = before[walMetaFile]
		return i, before, full
	}
}

// Claim: a log remains usable after a crash or power failure at any point of the append that fills
// a segment. Plain raft-wal then permanently rejects every append (ErrSealed), and all replicas
// fill their segments at the same time.
func TestLogStore_CrashWhileAFileIsFilled(t *testing.T) {
	t.Run("by its last append", func(t *testing.T) { crashWhileFilling(t, 5000) })
	t.Run("by its only append", func(t *testing.T) { crashWhileFilling(t, 100_000) })
}

// crashWhileFilling interrupts the append that fills a segment with entries of a size, and keeps appending.
func crashWhileFilling(t *testing.T, size int) {
	t.Helper()
	last, before, full := fillSegment(t, size)
	segment := ""
	for name := range before {
		if filepath.Ext(name) == ".wal" {
			segment = name
		}
	}
	torn := func(from, to int) map[string][]byte { // simulates an append that only partly reached the disk
		files := maps.Clone(full)
		content := slices.Clone(full[segment])
		old := make([]byte, len(content)) // the file may have grown
		copy(old, before[segment])
		changed := 0
		for i := range content {
			if content[i] == old[i] {
				continue
			}
			if changed++; changed > from && changed <= to {
				content[i] = old[i]
			}
		}
		files[segment], files[markFile] = content, before[markFile]
		return files
	}
	for name, tt := range map[string]struct {
		files map[string][]byte
		last  uint64
	}{
		"before the next one is listed":  {full, last},
		"the beginning is not written":   {torn(0, 3000), last - 1},
		"something in it is not written": {torn(1000, 2000), last - 1},
	} {
		t.Run(name, func(t *testing.T) {
			c := logConfig(t, t.TempDir(), LogWAL)
			dir := filepath.Join(c.Dir, walDir)
			if err := os.MkdirAll(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			for name, content := range tt.files {
				if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			for next := tt.last + 1; next < tt.last+40; next += 13 { // keep appending across restarts and into further segments
				l := mustOpenLog(t, c)
				if _, end := l.bounds(); end != next-1 {
					t.Fatalf("the log ends at %d, not %d", end, next-1)
				}
				l.store(t, entries(next, next+12, 2, 5000))
				var e raft.Log
				for i := uint64(1); i <= next+12; i++ {
					if err := l.read(i, &e); err != nil {
						t.Fatal(err)
					}
				}
				if err := l.Close(); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// Claim: a deletion right after an append that filled a segment leaves the log intact. raft-wal
// lists the next segment in the background, and the deletion must wait for it. This happens on a
// follower whose newest entries conflict with a new leader's.
func TestLogStore_DeletesRightAfterAFileWasFilled(t *testing.T) {
	for name, cut := range map[string]func(last uint64) (lo, hi uint64){
		"the last entry":     func(last uint64) (lo, hi uint64) { return last, last },
		"the newest half":    func(last uint64) (lo, hi uint64) { return last/2 + 1, last },
		"everything":         func(last uint64) (lo, hi uint64) { return 1, last },
		"all but the last":   func(last uint64) (lo, hi uint64) { return 1, last - 1 },
		"only the first one": func(uint64) (lo, hi uint64) { return 1, 1 },
	} {
		t.Run(name, func(t *testing.T) {
			for range 10 {
				for last := uint64(11); last <= 14; last++ { // one of these entries fills the segment
					deleteRightAfter(t, last, cut)
				}
			}
		})
	}
}

// deleteRightAfter appends entries up to last, immediately deletes the range that cut returns, and
// keeps appending, also after a restart.
func deleteRightAfter(t *testing.T, last uint64, cut func(last uint64) (lo, hi uint64)) {
	t.Helper()
	c := logConfig(t, shmDir(t), LogWAL)
	l := mustOpenLog(t, c)
	for i := uint64(1); i <= last; i++ {
		l.store(t, entries(i, i, 1, 5000))
	}
	lo, hi := cut(last)
	if lo == 1 {
		l.at.applied, l.at.durable = hi, hi
	}
	if err := l.remove(lo, hi); err != nil {
		t.Fatalf("delete %d to %d of %d: %v", lo, hi, last, err)
	}
	first, next := uint64(1), lo
	if lo == 1 {
		first, next = hi+1, last+1
	}
	for i := next; i < next+20; i++ { // enough entries to reach another segment
		l.store(t, entries(i, i, 2, 5000))
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = mustOpenLog(t, c)
	defer func() { _ = l.Close() }()
	if from, to := l.bounds(); from != first || to != next+19 {
		t.Fatalf("the log holds %d to %d, not %d to %d", from, to, first, next+19)
	}
	for i := first; i < next+20; i++ {
		var e raft.Log
		if err := l.read(i, &e); err != nil {
			t.Fatal(err)
		}
	}
}
