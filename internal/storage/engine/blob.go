// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"math/bits"
	"runtime"
	"slices"
	"strings"
	"time"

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
		// Do not close the failed store: Close would wait forever for a rewrite whose goroutine has
		// exited.
		return d.fail(&halt.Error{Reason: halt.Damaged, Where: d.dir, Err: fmt.Errorf("%d of %d blob files are missing", needed-there, needed)})
	}
	return nil
}

// addSizedDeletes adds a point deletion, with the size of the value, for each large value at the
// start of a deleted range. Pebble ignores blob files when it estimates the space that a range
// deletion frees. Without the point deletions, Pebble would not start a compaction.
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
// it terminates the calling goroutine, because Pebble would otherwise panic.
func (d *DB) onBlobRewriteBegin(files vfs.FS, info pebble.BlobFileRewriteInfo) {
	name := files.PathJoin(d.dir, info.Input.DiskFileNum.String()+blobSuffix)
	if _, err := files.Stat(name); errors.Is(err, fs.ErrNotExist) {
		_ = d.blobError(name, err) // ignore the result, because blobError also records the error in d.failure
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

// Pebble 2.1.7 panics, even on its own goroutines, when a blob file is damaged or cannot be read or
// written. The types in this file therefore put the engine into its failed state first, and hide
// such errors from Pebble.

// blobFooter is the length of a blob file's footer, and blobChecksum is the length of a checksum.
// The footer starts with its checksum, whereas a block ends with its checksum.
const blobFooter, blobChecksum = 38, 4

// blobChunkRate sets the size of a pacedBlobFile's chunks, in bytes per second of the disk's sync latency.
// On a cloud volume, a chunk then takes about as long to write as to sync. With smaller chunks, the
// file's syncs would crowd out those of the log.
const blobChunkRate = 250e6

// pacedBlobFile is a blob file that is being written. A flush writes megabytes of blob files at
// once, which would delay every sync of the Raft log. While the node is committing, each chunk is
// therefore synced and followed by a pause.
type pacedBlobFile struct {
	vfs.File
	d    *DB
	name string
	// unpaced counts the bytes written since the last pause.
	unpaced int
}

// Write implements io.Writer.
func (f *pacedBlobFile) Write(b []byte) (int, error) {
	began := time.Now()
	n, err := f.File.Write(b)
	f.check(err)
	return n, f.pause(began, n)
}

// WriteAt implements io.WriterAt, which the encryption layer uses.
func (f *pacedBlobFile) WriteAt(b []byte, at int64) (int, error) {
	began := time.Now()
	n, err := f.File.WriteAt(b, at)
	f.check(err)
	return n, f.pause(began, n)
}

// pause paces the file after a write of n bytes. It does nothing once the next memtable is full,
// because writes could then stall.
func (f *pacedBlobFile) pause(began time.Time, n int) error {
	pacer := &f.d.disk.Pacer
	f.unpaced += n
	chunk := max(minBlobValue, int(pacer.SyncLatency().Seconds()*blobChunkRate))
	if f.unpaced < chunk || !pacer.IsBusy() || f.d.sinceFlush.Load() > f.d.opts.MemTableBytes {
		return nil
	}
	f.unpaced = 0
	err := f.SyncData()
	time.Sleep(pacer.Pause(time.Since(began)))
	return err
}

// check fails the engine and blocks forever if err is not nil.
func (f *pacedBlobFile) check(err error) {
	if err != nil {
		f.d.stop("write", f.name, err)
	}
}

func (f *pacedBlobFile) Sync() error { f.check(f.File.Sync()); return nil }

func (f *pacedBlobFile) SyncData() error { f.check(f.File.SyncData()); return nil }

func (f *pacedBlobFile) Close() error { f.check(f.File.Close()); return nil }

func (f *pacedBlobFile) SyncTo(length int64) (fullSync bool, err error) {
	fullSync, err = f.File.SyncTo(length)
	f.check(err)
	return fullSync, nil
}

// stop fails the engine and blocks the calling goroutine forever.
func (d *DB) stop(what, name string, err error) {
	_ = d.fail(d.classify(what+" "+name, err)) // ignore the result, because fail also records the error in d.failure
	select {}
}

// checkedFS detects damaged blob files before Pebble does.
type checkedFS struct {
	vfs.FS
	d *DB
}

// Unwrap returns the underlying file system.
func (c *checkedFS) Unwrap() vfs.FS { return c.FS }

// Open opens a file for reading.
func (c *checkedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := c.FS.Open(name, opts...)
	if !strings.HasSuffix(name, blobSuffix) {
		return f, err
	}
	if err != nil {
		return nil, c.d.blobError(name, err)
	}
	info, err := f.Stat()
	if err == nil && info.Size() < blobFooter {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return nil, errors.Join(c.d.blobError(name, err), f.Close())
	}
	return &checkedFile{File: f, d: c.d, name: name, size: info.Size()}, nil
}

// checkedFile is a blob file that is open for reading.
type checkedFile struct {
	vfs.File
	d    *DB
	name string
	size int64
}

// ReadAt reads one block or the footer, as Pebble does, and verifies its checksum.
func (f *checkedFile) ReadAt(p []byte, off int64) (int, error) {
	err := f.read(p, off)
	if err == nil {
		return len(p), nil
	}
	err = f.d.blobError(f.name, err)
	if name := f.d.rewriting.Load(); name != nil && *name == f.name {
		f.d.stop("read", f.name, err)
	}
	return 0, err
}

func (f *checkedFile) read(p []byte, off int64) error {
	if n, err := f.File.ReadAt(p, off); n < len(p) {
		return err
	}
	data, sum := p[:len(p)-blobChecksum], p[len(p)-blobChecksum:]
	if off == f.size-blobFooter {
		sum, data = p[:blobChecksum], p[blobChecksum:]
	}
	// This is Pebble's checksum. On a mismatch, Pebble's own check searches for a flipped bit,
	// which takes seconds for a large value.
	if bits.RotateLeft32(crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)), 17)+0xa282ead8 != binary.LittleEndian.Uint32(sum) {
		return fmt.Errorf("%w: the %d bytes at offset %d do not match their checksum", pebble.ErrCorruption, len(p), off)
	}
	return nil
}

// blobError puts the engine into its failed state if err indicates a damaged blob file, and then
// returns an error that Pebble does not recognize as corruption. It returns other errors unchanged.
func (d *DB) blobError(name string, err error) error {
	if !pebble.IsCorruptionError(err) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return err
	}
	damage := &halt.Error{Reason: halt.Damaged, Where: name, Err: fmt.Errorf("stored bytes are damaged: %s", err.Error())}
	_ = d.fail(damage) // d.failure records this or an earlier failure
	return damage
}
