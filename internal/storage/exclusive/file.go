// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package exclusive

import (
	"io"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// endOfFile is the end of a change that may affect the whole rest of a file.
const endOfFile = math.MaxInt64

// file is a file of the node that is open for writing.
type file struct {
	disk.File
	fs     *FS
	record *record
}

// Write implements disk.File. It records no sample, because the offset is unknown.
func (f *file) Write(p []byte) (int, error) {
	if err := f.fs.beforeWrite(f.record.path, 0, endOfFile); err != nil {
		return 0, err
	}
	n, err := f.File.Write(p)
	if n > 0 {
		f.fs.afterWrite(f.record, nil, 0)
	}
	return n, err
}

// WriteAt implements disk.File.
func (f *file) WriteAt(p []byte, at int64) (int, error) { return f.fs.writeAt(f.record, f.File, p, at) }

// Truncate implements disk.File.
func (f *file) Truncate(size int64) error {
	if err := f.fs.beforeWrite(f.record.path, size, endOfFile); err != nil {
		return err
	}
	return f.File.Truncate(size)
}

// Sync implements disk.File.
func (f *file) Sync() error { return f.fs.afterSync(f.File.Sync()) }

// Datasync implements disk.File.
func (f *file) Datasync() error { return f.fs.afterSync(f.File.Datasync()) }

// Close implements disk.File.
func (f *file) Close() error {
	f.fs.forget(f.record)
	return f.File.Close()
}

// engineFile is a file of the engine that is open for writing. The engine acknowledges no write to
// a client, so its syncs need no check.
type engineFile struct {
	vfs.File
	fs     *FS
	record *record
	offset int64
}

// Write implements vfs.File. It records no sample: the engine only appends, so an older copy is shorter.
func (f *engineFile) Write(p []byte) (int, error) {
	if err := f.fs.beforeWrite(f.record.path, f.offset, f.offset+int64(len(p))); err != nil {
		return 0, err
	}
	n, err := f.File.Write(p)
	if f.offset += int64(n); n > 0 {
		f.fs.afterWrite(f.record, nil, f.offset)
	}
	return n, err
}

// WriteAt implements vfs.File.
func (f *engineFile) WriteAt(p []byte, at int64) (int, error) {
	return f.fs.writeAt(f.record, f.File, p, at)
}

// Close implements vfs.File.
func (f *engineFile) Close() error {
	f.fs.forget(f.record)
	return f.File.Close()
}

func (x *FS) writeAt(r *record, w io.WriterAt, p []byte, at int64) (int, error) {
	if err := x.beforeWrite(r.path, at, at+int64(len(p))); err != nil {
		return 0, err
	}
	n, err := w.WriteAt(p, at)
	if n > 0 {
		x.afterWrite(r, p[:n], at+int64(n))
	}
	return n, err
}

// afterSync checks that the synced data is in the files that the next start will read.
func (x *FS) afterSync(err error) error {
	if err != nil {
		return err
	}
	return x.Check()
}
