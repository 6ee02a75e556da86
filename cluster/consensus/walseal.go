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

// encryptedVFS encrypts the WAL's files. Only the process that created an encrypted file may write
// to it, so each open of the log starts a new segment; see finishRotation.
type encryptedVFS struct {
	types.VFS
	keys *encryption.Keys
}

// Create implements types.VFS. It allocates extra space for the encryption overhead.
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

// OpenWriter implements types.VFS. It returns a read-only file, because existing segments are never
// appended to.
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

// readOnly is a file that rejects writes.
type readOnly struct{ types.ReadableFile }

// WriteAt always returns an error.
func (readOnly) WriteAt([]byte, int64) (int, error) { return 0, errors.ErrUnsupported }

// Sync does nothing.
func (readOnly) Sync() error { return nil }

// dropEmpty removes the empty newest segment of an encrypted log, so that raft-wal recreates it. It
// returns an error if the end marker shows that the segment has entries that cannot be read.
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

// checkKeys returns an error if keys are set for a log store that does not support encryption.
func (c Config) checkKeys() error {
	if c.Keys != nil && c.LogStore == LogBoltDB {
		return fmt.Errorf("consensus config: a log of kind %q cannot be encrypted", c.LogStore)
	}
	return nil
}
