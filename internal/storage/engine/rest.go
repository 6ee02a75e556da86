// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// mergeCategory and flushCategory are Pebble's names for the writes of a merge and of a flush.
	mergeCategory vfs.DiskWriteCategory = "pebble-compaction"
	flushCategory vfs.DiskWriteCategory = "pebble-memtable-flush"
	// hurryL0 is the number of levels of unsorted tables from which merges do not rest.
	hurryL0 = 12
	// flushShare is the share of a flush; see [rests.share].
	flushShare = 4
)

// rests paces the writing of one table. All replicas flush and merge at the same time, so no majority
// is quick meanwhile. They therefore rest while short commands are being committed.
type rests struct {
	d        *DB
	category vfs.DiskWriteCategory
	rested   time.Time
}

// rest follows each piece of the table. It does nothing while a caller waits for a flush or a merge.
func (r *rests) rest() {
	if r == nil {
		return
	}
	d := r.d
	if d.disk.Pacer.IsBusy() && d.isOpen.Load() && !d.closing.Load() && d.waiting.Load() == 0 {
		time.Sleep(d.disk.Pacer.Rest(time.Duration(r.share()) * time.Since(r.rested)))
	}
	r.rested = time.Now()
}

// share returns the factor for the pacer's usual rest. A merge rests less the more unsorted tables
// wait. A flush rests until the next memtable is half full.
func (r *rests) share() int {
	switch {
	case r.category == mergeCategory:
		return max(0, hurryL0-int(pebbleDB(r.d).Metrics().Levels[0].Sublevels))
	case r.category == flushCategory && r.d.sinceFlush.Load() < r.d.opts.MemTableBytes/2:
		return flushShare
	}
	return 0
}
