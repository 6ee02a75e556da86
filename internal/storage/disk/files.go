// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package disk

import (
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hawserdb/hawser/internal/storage/atomicfile"
)

// Open opens a file for reading.
func Open(files FS, path string) (File, error) { return files.OpenFile(path, os.O_RDONLY, 0) }

// ReadFile returns the contents of a file.
func ReadFile(files FS, path string) ([]byte, error) {
	f, err := Open(files, path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	return io.ReadAll(f)
}

// WriteFile atomically replaces a small file; see [atomicfile.WriteFile].
func WriteFile(files FS, path string, data []byte) error {
	return atomicfile.WriteFileOn(files, path, data)
}

// SyncDir makes the entries of dir durable; see [atomicfile.SyncDir].
func SyncDir(files FS, dir string) error { return atomicfile.SyncDirOn(files, dir) }

// Settle syncs a file written by an earlier process and drops its cached pages, so that reads
// return only data that survives a power failure. If that process was killed before it synced, its
// writes become durable. If its sync failed, Linux may still cache pages that it will never write,
// and these are dropped. A missing file is not an error.
func Settle(files FS, path string) error {
	f, err := files.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return ignoreMissing(err)
	}
	err = f.Sync()
	f.Uncache()
	return errors.Join(err, f.Close())
}

// MakeTempDir creates a private directory in parent, which must exist. The name begins with prefix.
func MakeTempDir(files FS, parent, prefix string) (string, error) {
	if _, err := files.Stat(parent); err != nil {
		return "", err
	}
	dir := filepath.Join(parent, prefix+rand.Text())
	if err := files.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	return dir, nil
}

// Space returns the bytes available to the user and the total size of the file system that contains
// path.
func Space(files FS, path string) (free, total uint64, err error) {
	usage, err := files.GetDiskUsage(path)
	if err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	return usage.AvailBytes, usage.TotalBytes, nil
}

// Walk calls visit for root and everything below it, visiting each directory before its contents.
// It does not follow symbolic links, skips missing entries, and stops at the first error.
func Walk(files FS, root string, visit func(path string, entry fs.DirEntry) error) error {
	info, err := files.Lstat(root)
	if err != nil {
		return ignoreMissing(err)
	}
	return walk(files, root, fs.FileInfoToDirEntry(info), visit)
}

func walk(files FS, path string, entry fs.DirEntry, visit func(string, fs.DirEntry) error) error {
	if err := visit(path, entry); err != nil || !entry.IsDir() {
		return err
	}
	entries, err := files.ReadDir(path)
	if err != nil {
		return ignoreMissing(err)
	}
	for _, e := range entries {
		if err := walk(files, filepath.Join(path, e.Name()), e, visit); err != nil {
			return err
		}
	}
	return nil
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
