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
	"math/bits"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/internal/halt"
)

// Pebble 2.1.7 panics, even on its own goroutines, when a blob file is damaged or cannot be read or
// written. The types in this file therefore fail the engine first and hide such errors from Pebble.

// blobFooter is the length of a blob file's footer, which starts with its checksum. blobChecksum is
// the length of a checksum. A block's checksum is at its end.
const blobFooter, blobChecksum = 38, 4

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
	if f.unpaced += n; f.unpaced < minBlobValue || !pacer.IsBusy() || f.d.sinceFlush.Load() > f.d.opts.MemTableBytes {
		return nil
	}
	f.unpaced = 0
	err := f.SyncData()
	time.Sleep(pacer.Rest(time.Since(began)))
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
	_ = d.fail(d.classify(what+" "+name, err)) // recorded in d.failure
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

// blobError fails the engine if err indicates a damaged blob file, and then returns an error that
// Pebble does not recognize as corruption. It returns other errors unchanged.
func (d *DB) blobError(name string, err error) error {
	if !pebble.IsCorruptionError(err) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return err
	}
	damage := &halt.Error{Reason: halt.Damaged, Where: name, Err: fmt.Errorf("stored bytes are damaged: %s", err.Error())}
	_ = d.fail(damage) // d.failure records this or an earlier failure
	return damage
}
