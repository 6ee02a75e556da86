// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// tableBuffer is the size of the write buffer for a new table.
const tableBuffer = 128 << 10

// tableFile buffers the writes to a new table. Pebble would otherwise make separate system calls
// for each 4 KiB block and its trailer. A table is never read before it is closed.
type tableFile struct {
	vfs.File
	buf []byte
	// pacer may be nil.
	pacer *writePacer
}

// Write implements io.Writer.
func (f *tableFile) Write(b []byte) (int, error) {
	if len(f.buf)+len(b) > tableBuffer {
		if err := f.flush(); err != nil {
			return 0, err
		}
		f.pacer.pause()
	}
	if f.buf == nil {
		f.buf = make([]byte, 0, tableBuffer)
	}
	f.buf = append(f.buf, b...)
	return len(b), nil
}

func (f *tableFile) flush() error {
	if len(f.buf) == 0 {
		return nil
	}
	_, err := f.File.Write(f.buf)
	f.buf = f.buf[:0]
	return err
}

// Stat describes the file.
func (f *tableFile) Stat() (vfs.FileInfo, error) {
	if err := f.flush(); err != nil {
		return nil, err
	}
	return f.File.Stat()
}

// Sync makes the written data durable.
func (f *tableFile) Sync() error {
	if err := f.flush(); err != nil {
		return err
	}
	return f.File.Sync()
}

// SyncData is like Sync but skips metadata.
func (f *tableFile) SyncData() error {
	if err := f.flush(); err != nil {
		return err
	}
	return f.File.SyncData()
}

// SyncTo flushes the buffer and starts writeback.
func (f *tableFile) SyncTo(length int64) (fullSync bool, err error) {
	if err := f.flush(); err != nil {
		return false, err
	}
	return f.File.SyncTo(length)
}

// Close closes the file.
func (f *tableFile) Close() error { return errors.Join(f.flush(), f.File.Close()) }
