// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// encryptedVFS encrypts the files of the wal. An encrypted file is written only by the process
// that made it, so every open log begins a new one, see finishRotation.
type encryptedVFS struct {
	types.VFS
	keys *encryption.Keys
}

// Create implements types.VFS. What the encryption adds needs space too.
func (v encryptedVFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	return v.keys.CreateWith(filepath.Join(dir, name), func(path string) (encryption.Raw, error) {
		return v.VFS.Create(filepath.Dir(path), filepath.Base(path), size+size/32)
	})
}

// OpenReader implements types.VFS.
func (v encryptedVFS) OpenReader(dir, name string) (types.ReadableFile, error) {
	return v.keys.OpenWith(filepath.Join(dir, name), func() (encryption.Raw, int64, error) {
		f, err := v.VFS.OpenReader(dir, name)
		return readOnly{f}, 0, err
	})
}

// OpenWriter implements types.VFS for files that are only read from now on.
func (v encryptedVFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := v.OpenReader(dir, name)
	if err != nil {
		return nil, err
	}
	return readOnly{f}, nil
}

// Delete implements types.VFS.
func (v encryptedVFS) Delete(dir, name string) error {
	return v.keys.Removing(func() error { return v.VFS.Delete(dir, name) })
}

// readOnly is a file that takes no writes.
type readOnly struct{ types.ReadableFile }

// WriteAt refuses to write.
func (readOnly) WriteAt([]byte, int64) (int, error) { return 0, errors.ErrUnsupported }

// Sync has nothing to do.
func (readOnly) Sync() error { return nil }

// dropEmpty removes the newest file of an encrypted log, which has no entry, so that raft-wal makes
// it anew. It refuses one whose entries cannot be read.
func dropEmpty(files disk.FS, filer *segment.Filer, dir string, newest types.SegmentInfo) error {
	b, err := disk.ReadFile(files, filepath.Join(dir, markFile))
	if err != nil {
		return err
	}
	at, err := decodeMark(b)
	if err != nil {
		return damaged(filepath.Join(dir, markFile), "%w", err)
	}
	if at.index >= newest.BaseIndex {
		return damaged(filepath.Join(dir, segment.FileName(newest)), "entry %d was stored, and none can be read", at.index)
	}
	return filer.Delete(newest.BaseIndex, newest.ID)
}

// checkKeys refuses keys for a log that cannot be encrypted.
func (c Config) checkKeys() error {
	if c.Keys != nil && c.LogStore == LogBoltDB {
		return fmt.Errorf("consensus config: a log of kind %q cannot be encrypted", c.LogStore)
	}
	return nil
}
