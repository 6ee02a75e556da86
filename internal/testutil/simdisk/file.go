// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simdisk

import (
	"io"
	"io/fs"
	"path/filepath"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// file is an open file or directory.
type file struct {
	boot     *boot
	inode    *inode
	path     string
	mayWrite bool
	// at is the offset for Read and Write, which are not safe for concurrent use.
	at                int64
	isClosed, hasLock bool
}

// open wraps do in a function that returns fs.ErrClosed if the file is closed, and otherwise calls
// do.
func (f *file) open(do func() error) func() error {
	return func() error {
		if f.isClosed {
			return fs.ErrClosed
		}
		return do()
	}
}

// Read implements disk.File.
func (f *file) Read(b []byte) (int, error) {
	n, err := f.ReadAt(b, f.at)
	f.at += int64(n)
	if n > 0 {
		return n, nil
	}
	return 0, err
}

// ReadAt implements disk.File.
func (f *file) ReadAt(b []byte, at int64) (n int, err error) {
	err = f.boot.access("read", f.path, f.open(func() error {
		switch {
		case f.inode.mode.IsDir():
			return syscall.EISDIR
		case at < 0:
			return fs.ErrInvalid
		}
		n = f.inode.read(b, at)
		return nil
	}))
	if err == nil && n < len(b) {
		err = io.EOF
	}
	return n, err
}

// Write implements disk.File.
func (f *file) Write(b []byte) (int, error) {
	n, err := f.WriteAt(b, f.at)
	f.at += int64(n)
	return n, err
}

// WriteAt implements disk.File. On a full disk it writes as much as fits.
func (f *file) WriteAt(b []byte, at int64) (n int, err error) {
	err = f.boot.change("write", f.path, f.open(func() error {
		n = int(max(0, min(int64(len(b)), f.maxSizeLocked()-at)))
		if n > 0 {
			if err := f.resizeLocked(max(f.inode.size, at+int64(n))); err != nil {
				n = 0
				return err
			}
			f.inode.write(b[:n], at)
		}
		if n < len(b) {
			return syscall.ENOSPC
		}
		return nil
	}))
	return n, err
}

// maxSizeLocked returns the largest size to which the file can grow.
func (f *file) maxSizeLocked() int64 {
	return space(f.inode.size) + f.boot.freeLocked()/pageBytes*pageBytes
}

func (f *file) resizeLocked(size int64) error {
	switch {
	case !f.mayWrite:
		return syscall.EBADF
	case size > f.maxSizeLocked():
		return syscall.ENOSPC
	case f.inode.links > 0:
		f.boot.tree.used += space(size) - space(f.inode.size)
	}
	f.inode.resize(size)
	f.inode.modified = time.Now()
	return nil
}

// Truncate implements disk.File. Holes use disk space like data.
func (f *file) Truncate(size int64) error {
	return f.boot.change("truncate", f.path, f.open(func() error { return f.resizeLocked(size) }))
}

// Allocate implements disk.File. Like Linux, it rejects a size of 0.
func (f *file) Allocate(size int64) error {
	if size <= 0 {
		return &fs.PathError{Op: "allocate", Path: f.path, Err: syscall.EINVAL}
	}
	return f.Truncate(size)
}

// Sync implements disk.File.
func (f *file) Sync() error {
	f.boot.awaitSync()
	return f.boot.change("sync", f.path, f.open(func() error { return f.boot.syncLocked(f.inode) }))
}

// Datasync implements disk.File.
func (f *file) Datasync() error { return f.Sync() }

// Uncache implements disk.File.
func (f *file) Uncache() {
	_ = f.boot.access("uncache", f.path, func() error {
		f.inode.uncache()
		return nil
	})
}

// Stat implements disk.File.
func (f *file) Stat() (found fs.FileInfo, err error) {
	err = f.boot.access("stat", f.path, f.open(func() error {
		found = describe(filepath.Base(f.path), f.inode)
		return nil
	}))
	return found, err
}

// Lock implements disk.File.
func (f *file) Lock() error {
	return f.boot.access("lock", f.path, f.open(func() error {
		if f.inode.isLocked && !f.hasLock {
			return disk.ErrLocked
		}
		f.inode.isLocked, f.hasLock = true, true
		return nil
	}))
}

// Close implements disk.File.
func (f *file) Close() error {
	return f.boot.access("close", f.path, f.open(func() error {
		f.isClosed = true
		if f.hasLock {
			f.inode.isLocked = false
		}
		return nil
	}))
}
