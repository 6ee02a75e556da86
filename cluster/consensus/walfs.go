// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft-wal/types"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// walFS stores WAL segments on the node's file system.
type walFS struct{ files disk.FS }

// ListDir implements types.VFS.
func (v walFS) ListDir(dir string) ([]string, error) {
	entries, err := v.files.ReadDir(dir)
	var names []string
	for _, e := range entries {
		if !e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// Create implements types.VFS. The file and its name are durable after its first sync.
func (v walFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := v.files.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	err = f.Allocate(int64(size))
	if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINTR) {
		err = f.Truncate(int64(size))
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &prezeroFile{File: f, size: int64(size), syncName: func() error { return disk.SyncDir(v.files, dir) }}, nil
}

// OpenWriter implements types.VFS. Any data after the first append position is left over from an
// append that a crash interrupted.
func (v walFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := v.files.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &prezeroFile{File: f, size: info.Size()}, nil
}

// OpenReader implements types.VFS.
func (v walFS) OpenReader(dir, name string) (types.ReadableFile, error) {
	return disk.Open(v.files, filepath.Join(dir, name))
}

// Delete implements types.VFS.
func (v walFS) Delete(dir, name string) error {
	if err := v.files.Remove(filepath.Join(dir, name)); err != nil {
		return err
	}
	return disk.SyncDir(v.files, dir)
}
