// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// hook is called before each operation on the log's segments: "list", "open", "create", "read",
// "write" (with its size) and "sync". If it returns an error, the operation fails with that error.
type hook func(call string, bytes int) error

// hooked returns the operating system's file system with a hook.
func hooked(before hook) disk.FS { return &hookedFS{disk.OS, before} }

type hookedFS struct {
	disk.FS
	before hook
}

func (h *hookedFS) ReadDir(dir string) ([]fs.DirEntry, error) {
	if err := h.before("list", 0); err != nil {
		return nil, err
	}
	return h.FS.ReadDir(dir)
}

func (h *hookedFS) OpenFile(name string, flag int, perm fs.FileMode) (disk.File, error) {
	if filepath.Ext(name) != ".wal" {
		return h.FS.OpenFile(name, flag, perm)
	}
	if flag&os.O_CREATE == 0 {
		if err := h.before("open", 0); err != nil {
			return nil, err
		}
	}
	f, err := h.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return hookedFile{f, h.before}, nil
}

type hookedFile struct {
	disk.File
	before hook
}

// Allocate calls the hook as "create". On a full disk, creating a segment fails at this step, when
// the file already exists.
func (f hookedFile) Allocate(size int64) error {
	if err := f.before("create", 0); err != nil {
		return err
	}
	return f.File.Allocate(size)
}

func (f hookedFile) ReadAt(b []byte, at int64) (int, error) {
	if err := f.before("read", len(b)); err != nil {
		return 0, err
	}
	return f.File.ReadAt(b, at)
}

func (f hookedFile) WriteAt(b []byte, at int64) (int, error) {
	if err := f.before("write", len(b)); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, at)
}

func (f hookedFile) Sync() error {
	if err := f.before("sync", 0); err != nil {
		return err
	}
	return f.File.Sync()
}

func (f hookedFile) Datasync() error {
	if err := f.before("sync", 0); err != nil {
		return err
	}
	return f.File.Datasync()
}
