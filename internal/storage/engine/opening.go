// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"runtime"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// openState prevents a failed Open from panicking. Pebble may start a compaction before it creates
// its empty log and writes its options file. If those writes fail, for example on a full disk,
// Pebble closes its caches while the compaction uses them. Pebble holds the same lock during these
// writes and while a compaction begins.
type openState struct {
	done, failed, compacted atomic.Bool
}

// checkOpenError inspects and returns the result of creating or writing the file name. If the error
// would make Pebble close resources that a compaction is using, it fails the engine and blocks
// forever instead.
func (d *DB) checkOpenError(name string, err error) error {
	if err == nil || d.opening.done.Load() || !strings.HasSuffix(name, ".dbtmp") && !strings.HasSuffix(name, ".log") {
		return err
	}
	d.opening.failed.Store(true)
	if d.opening.compacted.Load() {
		_ = d.fail(d.classifyOpen(err))
		select {}
	}
	return err
}

// compactionBegin exits the goroutine of a compaction that starts after Open has failed.
func (d *DB) compactionBegin(pebble.CompactionInfo) {
	d.opening.compacted.Store(true)
	if d.opening.failed.Load() {
		runtime.Goexit()
	}
}
