// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package simdisk

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// The methods in this file implement Pebble's vfs.FS in terms of the other methods.

// Create implements disk.FS.
func (b *boot) Create(name string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := b.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		if err = b.Remove(name); err == nil {
			f, err = b.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
		}
	}
	return forEngine(f, err)
}

// Open implements disk.FS.
func (b *boot) Open(name string, _ ...vfs.OpenOption) (vfs.File, error) { return b.OpenDir(name) }

// OpenDir implements disk.FS.
func (b *boot) OpenDir(name string) (vfs.File, error) { return forEngine(disk.Open(b, name)) }

// OpenReadWrite implements disk.FS.
func (b *boot) OpenReadWrite(name string, _ vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	return forEngine(b.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644))
}

// ReuseForWrite implements disk.FS.
func (b *boot) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := b.Rename(from, to); err != nil {
		return nil, err
	}
	return b.OpenReadWrite(to, category)
}

// Lock implements disk.FS.
func (b *boot) Lock(name string) (io.Closer, error) {
	f, err := b.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	if err := f.Lock(); err != nil {
		return nil, errors.Join(errors.New("lock held by current process"), err, f.Close())
	}
	return f, nil
}

// List implements disk.FS.
func (b *boot) List(dir string) ([]string, error) {
	entries, err := b.ReadDir(dir)
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, err
}

func (*boot) PathBase(path string) string    { return filepath.Base(path) }
func (*boot) PathJoin(elem ...string) string { return filepath.Join(elem...) }
func (*boot) PathDir(path string) string     { return filepath.Dir(path) }
func (*boot) Unwrap() vfs.FS                 { return nil }

type engineFile struct{ disk.File }

func forEngine(f disk.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return engineFile{f}, nil
}

// Stat implements vfs.File.
func (f engineFile) Stat() (vfs.FileInfo, error) {
	found, err := f.File.Stat()
	info, _ := found.(vfs.FileInfo) // nil after an error
	return info, err
}

func (f engineFile) SyncData() error                       { return f.Datasync() }
func (engineFile) SyncTo(int64) (fullSync bool, err error) { return false, nil }
func (engineFile) Preallocate(int64, int64) error          { return nil }
func (engineFile) Prefetch(int64, int64) error             { return nil }
func (engineFile) Fd() uintptr                             { return vfs.InvalidFd }
