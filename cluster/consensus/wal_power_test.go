// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"bytes"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
)

// powerCut is a copy of a disk before one of its changes.
type powerCut struct {
	disk   *simdisk.Disk
	change string
	// acknowledged is the last entry whose append had returned.
	acknowledged uint64
}

// Claim: after a power failure at any point of an append of any size, the log has every acknowledged
// entry and accepts new ones.
func TestLogStore_TornAppends(t *testing.T) {
	testutil.Medium(t)
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	c := logConfig(t, t.TempDir(), LogWAL)
	c.Retention.SegmentBytes = 8 << 10 // with few pages, a random tear often keeps all but one
	var logs []*raft.Log
	for i := uint64(1); i <= 100; i++ {
		size := rng.IntN(2 * int(c.Retention.SegmentBytes)) // some entries fill a segment alone
		logs = append(logs, entries(i, i, 1, size)...)
	}
	for _, cut := range appendWithPowerCuts(t, c, simdisk.New(rng.Uint64()), logs) {
		cut.disk.Restart(simdisk.Torn)
		c.FS = cut.disk.FS()
		l, err := openTestLog(t, c)
		if err != nil {
			t.Fatalf("open after a power failure before %q: %v", cut.change, err)
		}
		_, end := l.bounds()
		if end < cut.acknowledged {
			t.Fatalf("after a power failure before %q, the log ends at %d, want at least %d", cut.change, end, cut.acknowledged)
		}
		for _, want := range logs[:end] {
			var got raft.Log
			if err := l.GetLog(want.Index, &got); err != nil || !bytes.Equal(got.Data, want.Data) {
				t.Fatalf("after a power failure before %q, entry %d differs: %v", cut.change, want.Index, err)
			}
		}
		l.store(t, entries(end+1, end+2, 2, 100))
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// appendWithPowerCuts appends entries to a new log on d, and copies d before each change.
func appendWithPowerCuts(t *testing.T, c Config, d *simdisk.Disk, logs []*raft.Log) (cuts []powerCut) {
	t.Helper()
	c.FS = d.FS()
	if err := c.FS.MkdirAll(c.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for dir := c.Dir; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if err := disk.SyncDir(c.FS, filepath.Dir(dir)); err != nil {
			t.Fatal(err)
		}
	}
	l := mustOpenLog(t, c)
	var mu sync.Mutex // raft-wal creates segments in the background
	for _, e := range logs {
		d.Watch(func(change string) {
			mu.Lock()
			defer mu.Unlock()
			cuts = append(cuts, powerCut{disk: d.Clone(), change: change, acknowledged: e.Index - 1})
		})
		l.store(t, []*raft.Log{e})
	}
	d.Watch(nil)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return cuts
}
