// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// mergeCategory is what Pebble calls the writes of a merge.
	mergeCategory vfs.DiskWriteCategory = "pebble-compaction"
	// mergeShare is how many times as long as other background work a merge rests.
	mergeShare = 2
	// hurryL0 is the number of levels of unsorted tables from which merges do not rest.
	hurryL0 = 12
)

// merge paces the writing of one table by a merge. All replicas merge at the same time, for seconds
// where there are many agents. So a merge rests while short commands are being committed.
type merge struct {
	d      *DB
	rested time.Time
}

// mergeOf returns the merge that writes a new table, nil for a flush.
func (d *DB) mergeOf(category vfs.DiskWriteCategory) *merge {
	if category != mergeCategory {
		return nil
	}
	return &merge{d: d, rested: time.Now()}
}

// rest follows each piece of the table. It does nothing while merges are behind, or a caller waits for them.
func (m *merge) rest() {
	if m == nil {
		return
	}
	d := m.d
	rest := d.disk.Pacer.Rest(mergeShare * time.Since(m.rested))
	if rest > 0 && d.isOpen.Load() && !d.closing.Load() && d.compacting.Load() == 0 && pebbleDB(d).Metrics().Levels[0].Sublevels < hurryL0 {
		time.Sleep(rest)
	}
	m.rested = time.Now()
}
