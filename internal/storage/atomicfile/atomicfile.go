// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package atomicfile writes small files so that a crash or a power cut leaves the
// old bytes or the new ones, and makes names in a folder durable.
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

// ErrKept is in the error of a [WriteFile] that has left the old file as it was.
var ErrKept = errors.New("the old file stays")

// File is what this package needs of a file.
type File interface {
	io.WriteCloser
	Sync() error
}

// FS is what this package needs of a file system. It names no type of package disk, whose
// libraries a client does without.
type FS[F File] interface {
	OpenFile(name string, flag int, perm fs.FileMode) (F, error)
	Rename(from, to string) error
}

type machine struct{}

// OpenFile implements FS.
func (machine) OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	return os.OpenFile(name, flag, perm)
}

// Rename implements FS.
func (machine) Rename(from, to string) error { return os.Rename(from, to) }

// WriteFile replaces the file at path by data, with mode 0600: when it returns
// nil the new bytes are durable under that name, and until then the old ones
// are. It uses path with ".tmp" appended; one that a crash left is overwritten.
// Two calls for one path must not overlap.
func WriteFile(path string, data []byte) error { return WriteFileOn(machine{}, path, data) }

// WriteFileOn is [WriteFile] on the file system files.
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

// SyncDir makes the names in dir durable: of files that were made, renamed or
// removed there.
func SyncDir(dir string) error { return SyncDirOn(machine{}, dir) }

// SyncDirOn is [SyncDir] on the file system files.
func SyncDirOn[F File](files FS[F], dir string) error {
	if runtime.GOOS == "windows" {
		return nil // directories cannot be synced there, and the file system journals renames
	}
	d, err := files.OpenFile(dir, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
