// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// compactionCategory and flushCategory are Pebble's write categories for compactions and
	// flushes.
	compactionCategory vfs.DiskWriteCategory = "pebble-compaction"
	flushCategory      vfs.DiskWriteCategory = "pebble-memtable-flush"
	// unpacedL0 is the number of L0 sublevels at which compactions stop pausing.
	unpacedL0 = 12
	// flushPauseFactor multiplies the pacer's normal pause during a flush.
	flushPauseFactor = 4
)

// writePacer paces the writing of one table. All replicas flush and compact at the same time, so
// unpaced writes would slow down every quorum. The writes therefore pause while small commands are
// being committed.
type writePacer struct {
	d         *DB
	category  vfs.DiskWriteCategory
	lastPause time.Time
}

// pause is called after each chunk of the table. It does not sleep while a caller waits for a flush
// or compaction.
func (r *writePacer) pause() {
	if r == nil {
		return
	}
	d := r.d
	if d.disk.Pacer.IsBusy() && d.isOpen.Load() && !d.closing.Load() && d.waiting.Load() == 0 {
		time.Sleep(d.disk.Pacer.Pause(time.Duration(r.factor()) * time.Since(r.lastPause)))
	}
	r.lastPause = time.Now()
}

// factor returns the multiplier for the pacer's normal pause. A compaction pauses less as L0
// sublevels accumulate. A flush pauses only until the next memtable is half full.
func (r *writePacer) factor() int {
	switch {
	case r.category == compactionCategory:
		return max(0, unpacedL0-int(pebbleDB(r.d).Metrics().Levels[0].Sublevels))
	case r.category == flushCategory && r.d.sinceFlush.Load() < r.d.opts.MemTableBytes/2:
		return flushPauseFactor
	}
	return 0
}
