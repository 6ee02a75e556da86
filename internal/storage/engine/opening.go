// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"runtime"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// opening keeps a failed start from ending in a panic. The store may start a compaction before it
// makes its empty log and writes its options. If these fail, as on a full disk, it closes its caches
// under that compaction. The store holds one lock for these writes and while a compaction begins.
type opening struct {
	isOver, hasFailed, hasCompacted atomic.Bool
}

// refused is told the result of a call that makes or writes the file name, and returns it. It does
// not return if the store would then close what a compaction uses: the engine fails at once instead.
func (d *DB) refused(name string, err error) error {
	if err == nil || d.opening.isOver.Load() || !strings.HasSuffix(name, ".dbtmp") && !strings.HasSuffix(name, ".log") {
		return err
	}
	d.opening.hasFailed.Store(true)
	if d.opening.hasCompacted.Load() {
		_ = d.fail(d.classifyOpen(err))
		select {}
	}
	return err
}

// compactionBegin ends the goroutine of a compaction that comes after the start has failed.
func (d *DB) compactionBegin(pebble.CompactionInfo) {
	d.opening.hasCompacted.Store(true)
	if d.opening.hasFailed.Load() {
		runtime.Goexit()
	}
}
