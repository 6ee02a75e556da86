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

// Pebble 2.1.7 panics, also on its own goroutines, when a blob file is damaged or cannot be read or
// written. So the types of this file fail the engine first, and keep such errors from Pebble.

// blobFooter is the length of the end of a blob file, which begins with its checksum. A block ends with its checksum.
const blobFooter, blobChecksum = 38, 4

// restingFile is a new blob file. A flush writes megabytes of them at once, and every sync of the
// log would wait behind these. So while the node commits, each piece is synced and followed by a rest.
type restingFile struct {
	vfs.File
	d    *DB
	name string
	// piece counts the bytes since the last rest.
	piece int
}

// Write implements io.Writer.
func (f *restingFile) Write(b []byte) (int, error) {
	began := time.Now()
	n, err := f.File.Write(b)
	f.check(err)
	return n, f.rest(began, n)
}

// WriteAt implements io.WriterAt, by which an encrypted file is written.
func (f *restingFile) WriteAt(b []byte, at int64) (int, error) {
	began := time.Now()
	n, err := f.File.WriteAt(b, at)
	f.check(err)
	return n, f.rest(began, n)
}

// rest follows a write of n bytes. Once the next memtable is full it does nothing, or writes might stall.
func (f *restingFile) rest(began time.Time, n int) error {
	pacer := &f.d.disk.Pacer
	if f.piece += n; f.piece < longValue || !pacer.IsBusy() || f.d.sinceFlush.Load() > f.d.opts.MemTableBytes {
		return nil
	}
	f.piece = 0
	err := f.SyncData()
	time.Sleep(pacer.Rest(time.Since(began)))
	return err
}

// check does not return after an error.
func (f *restingFile) check(err error) {
	if err != nil {
		f.d.stop("write", f.name, err)
	}
}

func (f *restingFile) Sync() error { f.check(f.File.Sync()); return nil }

func (f *restingFile) SyncData() error { f.check(f.File.SyncData()); return nil }

func (f *restingFile) Close() error { f.check(f.File.Close()); return nil }

func (f *restingFile) SyncTo(length int64) (fullSync bool, err error) {
	fullSync, err = f.File.SyncTo(length)
	f.check(err)
	return fullSync, nil
}

// stop fails the engine, and blocks the goroutine for ever.
func (d *DB) stop(what, name string, err error) {
	_ = d.fail(d.classify(what+" "+name, err)) // the latch keeps it
	select {}
}

// checkedFS finds damage in blob files before Pebble does.
type checkedFS struct {
	vfs.FS
	d *DB
}

// Unwrap returns the file system below.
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
	// This is Pebble's checksum. Its own check searches for a flipped bit, which takes seconds in a long value.
	if bits.RotateLeft32(crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)), 17)+0xa282ead8 != binary.LittleEndian.Uint32(sum) {
		return fmt.Errorf("%w: the %d bytes at offset %d do not match their checksum", pebble.ErrCorruption, len(p), off)
	}
	return nil
}

// blobError fails the engine if err shows that a blob file is damaged, and then returns an error
// that Pebble does not take for damage. It returns other errors as they are.
func (d *DB) blobError(name string, err error) error {
	if !pebble.IsCorruptionError(err) && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return err
	}
	damage := &halt.Error{Reason: halt.Damaged, Where: name, Err: fmt.Errorf("stored bytes are damaged: %s", err.Error())}
	_ = d.fail(damage) // the latch keeps it, or an earlier failure
	return damage
}
