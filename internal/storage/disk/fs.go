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

// FS is a file system. It is the engine's, with the calls that the engine's lacks: files with a
// mode, and files that must be new. Errors are those of package os, perhaps wrapped.
type FS interface {
	vfs.FS
	// OpenFile is os.OpenFile.
	OpenFile(name string, flag int, perm fs.FileMode) (File, error)
	// OpenInside is OpenFile for a name in dir that another node has chosen. No link leads it out of dir.
	OpenInside(dir, name string, flag int, perm fs.FileMode) (File, error)
	// Lstat is os.Lstat.
	Lstat(name string) (fs.FileInfo, error)
	// ReadDir is os.ReadDir.
	ReadDir(name string) ([]fs.DirEntry, error)
	// Chmod is os.Chmod.
	Chmod(name string, mode fs.FileMode) error
	// SameFile is os.SameFile, for results of Lstat, ReadDir and File.Stat.
	SameFile(a, b fs.FileInfo) bool
	// IsNative reports whether a library that opens a path by itself finds the files of this file system.
	IsNative() bool
}

// File is a file or directory that [FS.OpenFile] has opened. Its methods are those of os.File.
type File interface {
	io.ReadWriteCloser
	io.ReaderAt
	io.WriterAt
	Stat() (fs.FileInfo, error)
	Truncate(size int64) error
	Sync() error
	// Datasync is Sync without the metadata that a read does not need.
	Datasync() error
	// Uncache has the system forget the synced bytes that it holds in memory, where it can.
	Uncache()
	// Allocate makes an empty file size bytes long and sets their space aside, without writing
	// them. Its error matches errors.ErrUnsupported where the system cannot do that.
	Allocate(size int64) error
	// Lock takes the file's lock until Close or the end of the process, or returns [ErrLocked] at once.
	Lock() error
}

// ErrLocked is the error for a lock that somebody else holds.
var ErrLocked = errors.New("in use")

// OS is the file system of the machine.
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

// osFile has its other methods in a file for each operating system.
type osFile struct{ *os.File }

func opened(f *os.File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}
