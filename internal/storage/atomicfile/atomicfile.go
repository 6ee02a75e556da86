// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package atomicfile writes files atomically, so that a crash or power failure leaves
// either the old or the new contents. It also syncs directories.
package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// ErrKept is wrapped by errors of [WriteFile] that left the old file unchanged.
var ErrKept = errors.New("the old file stays")

// File is the subset of file methods that this package uses.
type File interface {
	io.WriteCloser
	Sync() error
}

// FS is the subset of file system methods that this package uses. It does not refer to package
// disk, so that clients do not depend on that package's libraries.
type FS[F File] interface {
	OpenFile(name string, flag int, perm fs.FileMode) (F, error)
	Rename(from, to string) error
}

type osFS struct{}

// OpenFile implements FS.
func (osFS) OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	return os.OpenFile(name, flag, perm)
}

// Rename implements FS.
func (osFS) Rename(from, to string) error { return os.Rename(from, to) }

// WriteFile atomically replaces the file at path with data, using mode 0600. The new contents are
// durable once it returns nil; a crash before that leaves the old or the new contents. It writes to
// path+".tmp" first and overwrites any such file left by a crash. Calls for the same path must not
// run concurrently.
func WriteFile(path string, data []byte) error { return WriteFileOn(osFS{}, path, data) }

// WriteFileOn is like [WriteFile] but uses the given file system.
func WriteFileOn[F File](files FS[F], path string, data []byte) error {
	tmp := path + ".tmp"
	f, err := files.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrKept, err)
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("%w: %w", ErrKept, err)
	}
	if err := files.Rename(tmp, path); err != nil {
		return err
	}
	return SyncDirOn(files, filepath.Dir(path))
}

// SyncDir syncs dir, which makes earlier creations, renames and removals in it durable.
func SyncDir(dir string) error { return SyncDirOn(osFS{}, dir) }

// SyncDirOn is like [SyncDir] but uses the given file system.
func SyncDirOn[F File](files FS[F], dir string) error {
	if runtime.GOOS == "windows" {
		return nil // this system cannot sync directories, and its file system journals renames
	}
	d, err := files.OpenFile(dir, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
