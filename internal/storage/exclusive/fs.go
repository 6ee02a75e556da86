// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package exclusive

import (
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Unwrap implements disk.FS.
func (x *FS) Unwrap() vfs.FS { return x.FS }

// OpenFile implements disk.FS.
func (x *FS) OpenFile(name string, flag int, perm fs.FileMode) (disk.File, error) {
	return x.openFile(name, flag, func(flag int) (disk.File, error) { return x.FS.OpenFile(name, flag, perm) })
}

// OpenInside implements disk.FS.
func (x *FS) OpenInside(dir, name string, flag int, perm fs.FileMode) (disk.File, error) {
	return x.openFile(filepath.Join(dir, name), flag, func(flag int) (disk.File, error) { return x.FS.OpenInside(dir, name, flag, perm) })
}

func (x *FS) openFile(path string, flag int, open func(flag int) (disk.File, error)) (disk.File, error) {
	if flag == os.O_RDONLY {
		return open(flag)
	}
	var emptied []string
	if flag&os.O_TRUNC != 0 {
		emptied = []string{path}
	}
	if err := x.beforeChange(emptied...); err != nil {
		return nil, err
	}
	f, err := open(flag&^os.O_WRONLY | os.O_RDWR) // the checks read the file
	if err != nil {
		return nil, err
	}
	return &file{File: f, fs: x, record: x.track(path, f)}, nil
}

func (x *FS) openEngineFile(path string, open func() (vfs.File, error), replaced ...string) (vfs.File, error) {
	if err := x.beforeChange(replaced...); err != nil {
		return nil, err
	}
	f, err := open()
	if err != nil {
		return nil, err
	}
	return &engineFile{File: f, fs: x, record: x.track(path, f)}, nil
}

// Create implements disk.FS.
func (x *FS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return x.openEngineFile(name, func() (vfs.File, error) { return x.FS.Create(name, category) }, name)
}

// OpenReadWrite implements disk.FS.
func (x *FS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return x.openEngineFile(name, func() (vfs.File, error) { return x.FS.OpenReadWrite(name, category, opts...) })
}

// ReuseForWrite implements disk.FS.
func (x *FS) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return x.openEngineFile(to, func() (vfs.File, error) { return x.FS.ReuseForWrite(from, to, category) }, from, to)
}

// Link implements disk.FS.
func (x *FS) Link(from, to string) error {
	if err := x.beforeChange(); err != nil {
		return err
	}
	return x.FS.Link(from, to)
}

// MkdirAll implements disk.FS.
func (x *FS) MkdirAll(dir string, perm fs.FileMode) error {
	if err := x.beforeChange(); err != nil {
		return err
	}
	return x.FS.MkdirAll(dir, perm)
}

// Rename implements disk.FS.
func (x *FS) Rename(from, to string) error {
	if err := x.beforeChange(from, to); err != nil {
		return err
	}
	return x.FS.Rename(from, to)
}

// Remove implements disk.FS.
func (x *FS) Remove(name string) error {
	if err := x.beforeChange(name); err != nil {
		return err
	}
	return x.FS.Remove(name)
}

// RemoveAll implements disk.FS.
func (x *FS) RemoveAll(name string) error {
	if err := x.beforeChange(name); err != nil {
		return err
	}
	return x.FS.RemoveAll(name)
}
