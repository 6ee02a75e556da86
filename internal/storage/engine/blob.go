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
	// longValue is the least length of a value that goes to a blob file: a whole part of a large state.
	longValue  = 128 << 10
	blobSuffix = ".blob"
)

// SeparateLongValues has the store write long values to blob files from now on. Merges then move
// only references to them. Call it only when no older program will open the directory again: those
// panic on a damaged blob file.
func (d *DB) SeparateLongValues() { d.separates.Store(true) }

// separation tells Pebble what to do with long values. A blob file is about as large as a table. It is
// rewritten as soon as a merge has dropped one of its values, as a table would be.
func (d *DB) separation() pebble.ValueSeparationPolicy {
	// It is always enabled, or a merge at the start would move long values back into tables.
	policy := pebble.ValueSeparationPolicy{Enabled: true, MinimumSize: math.MaxInt32, MaxBlobReferenceDepth: math.MaxInt32}
	if d.separates.Load() {
		policy.MinimumSize = longValue
	}
	return policy
}

// openPebble opens the store, and refuses it if blob files are missing. Pebble looks only for tables.
func openPebble(d *DB, opts *pebble.Options) error {
	names, err := opts.FS.List(d.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	there := len(slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, blobSuffix) }))
	db, err := pebble.Open(d.dir, opts)
	d.opening.isOver.Store(true)
	if err != nil {
		return err
	}
	d.db = db
	d.isOpen.Store(true)
	if needed := int(db.Metrics().BlobFiles.LiveCount); there < needed {
		// Like every failed engine it stays open: Close would wait for a rewrite that has ended its goroutine.
		return d.fail(&halt.Error{Reason: halt.Damaged, Where: d.dir, Err: fmt.Errorf("%d of %d blob files are missing", needed-there, needed)})
	}
	return nil
}

// weighDeleted deletes the long values at the beginning of a deleted range once more, with their
// lengths. Pebble leaves blob files out when it estimates what a range frees, and nobody would compact.
func (b *Batch) weighDeleted(from, to []byte) error {
	it, err := pebbleDB(b.d).NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return err
	}
	for more := it.First(); more && err == nil; more = it.Next() {
		value := it.LazyValue()
		if value.Len() < longValue {
			break
		}
		err = pebbleBatch(b).DeleteSized(it.Key(), uint32(value.Len()), nil)
	}
	return errors.Join(err, it.Close())
}

// blobRewriting is told when a rewrite begins. If its file is missing it ends the goroutine, before Pebble panics.
func (d *DB) blobRewriting(files vfs.FS, info pebble.BlobFileRewriteInfo) {
	name := files.PathJoin(d.dir, info.Input.DiskFileNum.String()+blobSuffix)
	if _, err := files.Stat(name); errors.Is(err, fs.ErrNotExist) {
		_ = d.blobError(name, err) // the latch keeps it
		runtime.Goexit()
	}
	d.rewriting.Store(&name)
}

// blobRewritten is told of every rewrite of a blob file. Pebble reports a failure nowhere else, and tries again.
func (d *DB) blobRewritten(info pebble.BlobFileRewriteInfo) {
	d.rewriting.Store(nil)
	if info.Err != nil {
		d.backgroundError(info.Err)
	}
}
