// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"runtime"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/internal/halt"
)

const (
	// minBlobValue is the size from which values are stored in blob files. It equals one full part
	// of a large state.
	minBlobValue = 128 << 10
	blobSuffix   = ".blob"
)

// SeparateLongValues makes the store write large values to blob files, so that compactions move
// only references to them. Call it only when no older release will open the directory again,
// because older releases panic on a damaged blob file.
func (d *DB) SeparateLongValues() { d.separates.Store(true) }

// separation returns Pebble's value separation policy. A blob file is about as large as a table.
// Like a table, it is rewritten as soon as a compaction drops one of its values.
func (d *DB) separation() pebble.ValueSeparationPolicy {
	// The policy is always enabled. Otherwise a compaction at startup would move large values back
	// into tables.
	policy := pebble.ValueSeparationPolicy{Enabled: true, MinimumSize: math.MaxInt32, MaxBlobReferenceDepth: math.MaxInt32}
	if d.separates.Load() {
		policy.MinimumSize = minBlobValue
	}
	return policy
}

// openPebble opens the store and fails if blob files are missing. Pebble itself checks only for
// tables.
func openPebble(d *DB, opts *pebble.Options) error {
	names, err := opts.FS.List(d.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	there := len(slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, blobSuffix) }))
	db, err := pebble.Open(d.dir, opts)
	d.opening.done.Store(true)
	if err != nil {
		return err
	}
	d.db = db
	d.isOpen.Store(true)
	if needed := int(db.Metrics().BlobFiles.LiveCount); there < needed {
		// The failed engine stays open, as always: Close would wait for a rewrite whose goroutine
		// has exited.
		return d.fail(&halt.Error{Reason: halt.Damaged, Where: d.dir, Err: fmt.Errorf("%d of %d blob files are missing", needed-there, needed)})
	}
	return nil
}

// addSizedDeletes adds a sized point deletion for each large value at the start of a deleted range.
// Pebble ignores blob files when it estimates the space that a range deletion frees, so without
// these no compaction would be triggered.
func (b *Batch) addSizedDeletes(from, to []byte) error {
	it, err := pebbleDB(b.d).NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return err
	}
	for more := it.First(); more && err == nil; more = it.Next() {
		value := it.LazyValue()
		if value.Len() < minBlobValue {
			break
		}
		err = pebbleBatch(b).DeleteSized(it.Key(), uint32(value.Len()), nil)
	}
	return errors.Join(err, it.Close())
}

// onBlobRewriteBegin is called when Pebble starts to rewrite a blob file. If the file is missing,
// it exits the goroutine before Pebble panics.
func (d *DB) onBlobRewriteBegin(files vfs.FS, info pebble.BlobFileRewriteInfo) {
	name := files.PathJoin(d.dir, info.Input.DiskFileNum.String()+blobSuffix)
	if _, err := files.Stat(name); errors.Is(err, fs.ErrNotExist) {
		_ = d.blobError(name, err) // recorded in d.failure
		runtime.Goexit()
	}
	d.rewriting.Store(&name)
}

// onBlobRewriteEnd is called after every rewrite of a blob file. Pebble reports a failed rewrite
// only here, and would retry it.
func (d *DB) onBlobRewriteEnd(info pebble.BlobFileRewriteInfo) {
	d.rewriting.Store(nil)
	if info.Err != nil {
		d.backgroundError(info.Err)
	}
}
