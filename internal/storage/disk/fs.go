// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// FS extends Pebble's file system interface with the calls it lacks, such as file modes and
// exclusive creation. Errors are those of package os, possibly wrapped.
type FS interface {
	vfs.FS
	// OpenFile is os.OpenFile.
	OpenFile(name string, flag int, perm fs.FileMode) (File, error)
	// OpenInside is like OpenFile for an untrusted name in dir, such as a name sent by another
	// node. The name cannot escape dir, even through a symbolic link.
	OpenInside(dir, name string, flag int, perm fs.FileMode) (File, error)
	// Lstat is os.Lstat.
	Lstat(name string) (fs.FileInfo, error)
	// ReadDir is os.ReadDir.
	ReadDir(name string) ([]fs.DirEntry, error)
	// Chmod is os.Chmod.
	Chmod(name string, mode fs.FileMode) error
	// SameFile is os.SameFile, for results of Lstat, ReadDir and File.Stat.
	SameFile(a, b fs.FileInfo) bool
	// IsNative reports whether paths refer to real files, so that a library can open them directly.
	IsNative() bool
}

// File is a file or directory opened by [FS.OpenFile]. Its methods behave like those of os.File.
type File interface {
	io.ReadWriteCloser
	io.ReaderAt
	io.WriterAt
	Stat() (fs.FileInfo, error)
	Truncate(size int64) error
	Sync() error
	// Datasync is like Sync but skips metadata that is not needed to read the data.
	Datasync() error
	// Uncache drops the file's synced pages from the page cache, where supported.
	Uncache()
	// Allocate extends an empty file to size bytes and reserves the space without writing it. The
	// error matches errors.ErrUnsupported if the system cannot preallocate.
	Allocate(size int64) error
	// Lock locks the file until Close or process exit. It returns [ErrLocked] immediately if the
	// file is already locked.
	Lock() error
}

// ErrLocked means that the file is already locked.
var ErrLocked = errors.New("in use")

// OS is the host's file system.
var OS FS = osFS{vfs.Default}

// OrOS returns files, or [OS] if files is nil.
func OrOS(files FS) FS {
	if files == nil {
		return OS
	}
	return files
}

type osFS struct{ vfs.FS }

// OpenFile implements FS.
func (osFS) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	return opened(os.OpenFile(name, flag, perm))
}

// OpenInside implements FS.
func (osFS) OpenInside(dir, name string, flag int, perm fs.FileMode) (File, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }()
	return opened(root.OpenFile(name, flag, perm))
}

// Lstat implements FS.
func (osFS) Lstat(name string) (fs.FileInfo, error) { return os.Lstat(name) }

// ReadDir implements FS.
func (osFS) ReadDir(name string) ([]fs.DirEntry, error) { return os.ReadDir(name) }

// Chmod implements FS.
func (osFS) Chmod(name string, mode fs.FileMode) error { return os.Chmod(name, mode) }

// SameFile implements FS.
func (osFS) SameFile(a, b fs.FileInfo) bool { return os.SameFile(a, b) }

// IsNative implements FS.
func (osFS) IsNative() bool { return true }

// osFile implements File. Its remaining methods are in the platform-specific files.
type osFile struct{ *os.File }

func opened(f *os.File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}
