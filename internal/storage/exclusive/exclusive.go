// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package exclusive provides a file system that stops its user when another process takes over the
// directory, or replaces a file that is open for writing.
//
// It identifies a file by its inode, its size and the bytes that were last written to it. It ignores
// modification times, which network drives update late. A check and the following write are not
// atomic, so the package detects accidents, and is not a lock.
package exclusive

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// ErrReplaced means that another process has replaced, overwritten or removed a file.
var ErrReplaced = errors.New("changed by another program")

// sampleBytes is the max length of the end of a write that is compared later. The records of the log
// end with a checksum.
const sampleBytes = 32

// FS is a [disk.FS] that checks its ownership before each change, and all its open files after each
// sync of a [disk.File]. After the first failed check it rejects every change. It is safe for
// concurrent use.
type FS struct {
	disk.FS
	checkOwner func() error
	stop       func(error)

	mu     sync.Mutex // guards the fields below, and the fields of each record
	open   map[*record]struct{}
	failed error
}

// record describes the expected state of a file that is open for writing.
type record struct {
	path   string
	reader io.ReaderAt
	// info is nil until the first write, because FAT gives an empty file a temporary inode number.
	info     fs.FileInfo
	minSize  int64
	sample   []byte
	sampleAt int64
}

// New wraps files. checkOwner returns an error if the directory belongs to another process. stop
// receives the error of the first failed check. Neither function may use the returned FS.
func New(files disk.FS, checkOwner func() error, stop func(error)) *FS {
	return &FS{FS: files, checkOwner: checkOwner, stop: stop, open: map[*record]struct{}{}}
}

// IsGone reports whether err means that a file was removed or replaced. Other errors, such as a
// missing permission, prove no change.
func IsGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESTALE) || errors.Is(err, syscall.ENOTDIR)
}

// Replaced returns an error that matches [ErrReplaced] and names path.
func Replaced(path string) error { return &fs.PathError{Op: "check", Path: path, Err: ErrReplaced} }

// Check checks the ownership and all files that are open for writing.
func (x *FS) Check() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	for r := range x.open {
		if !x.isInPlace(r) || !r.hasSample() {
			return x.failLocked(Replaced(r.path))
		}
	}
	return x.failLocked(x.checkOwner())
}

// failLocked records err, which may be nil, and returns the first failure.
func (x *FS) failLocked(err error) error {
	if x.failed == nil && err != nil {
		x.failed = err
		x.stop(err)
	}
	return x.failed
}

func (x *FS) isInPlace(r *record) bool {
	if r.info == nil {
		return true
	}
	now, err := x.Lstat(r.path)
	if err != nil {
		return !IsGone(err)
	}
	return x.SameFile(now, r.info) && (!now.Mode().IsRegular() || now.Size() >= r.minSize)
}

func (r *record) hasSample() bool {
	if len(r.sample) == 0 {
		return true
	}
	found := make([]byte, len(r.sample))
	n, err := r.reader.ReadAt(found, r.sampleAt)
	if err != nil && !errors.Is(err, io.EOF) {
		return !IsGone(err)
	}
	return bytes.Equal(found[:n], r.sample)
}

// beforeChange runs Check, and then forgets the open files at and below paths, which the caller is
// about to remove or replace.
func (x *FS) beforeChange(paths ...string) error {
	err := x.Check()
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, path := range paths {
		path = filepath.Clean(path)
		maps.DeleteFunc(x.open, func(r *record, _ struct{}) bool {
			return r.path == path || strings.HasPrefix(r.path, path+string(filepath.Separator))
		})
	}
	return err
}

// beforeWrite checks the ownership and the samples of the file at path, and drops the samples that
// overlap the bytes between from and to. The write would otherwise hide that the file was overwritten.
func (x *FS) beforeWrite(path string, from, to int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	for r := range x.open {
		if r.path != path {
			continue
		}
		if !r.hasSample() {
			return x.failLocked(Replaced(path))
		}
		if from < r.sampleAt+int64(len(r.sample)) && r.sampleAt < to {
			r.sample = r.sample[:0]
		}
		if to == endOfFile {
			r.minSize = min(r.minSize, from)
		}
	}
	return x.failLocked(x.checkOwner())
}

// afterWrite records a write that ended at the offset end with the bytes of tail, which may be empty.
func (x *FS) afterWrite(r *record, tail []byte, end int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if r.info == nil {
		if info, err := x.Lstat(r.path); err == nil {
			r.info = info
		}
	}
	r.minSize = max(r.minSize, end)
	tail = tail[max(0, len(tail)-sampleBytes):]
	if len(bytes.TrimLeft(tail, "\x00")) > 0 { // an older copy of a preallocated file has zeros too
		r.sample, r.sampleAt = append(r.sample[:0], tail...), end-int64(len(tail))
	}
}

func (x *FS) track(path string, reader io.ReaderAt) *record {
	x.mu.Lock()
	defer x.mu.Unlock()
	r := &record{path: filepath.Clean(path), reader: reader}
	x.open[r] = struct{}{}
	return r
}

func (x *FS) forget(r *record) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.open, r)
}
