// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"sync"

	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/telemetry/logging"
)

// openWAL opens the WAL in dir and returns it with its approximate size in bytes.
func openWAL(dir string, c Config) (backend, int64, error) {
	if err := prepareWAL(c.FS, dir); err != nil {
		return nil, 0, err
	}
	var under types.VFS = walFS{c.FS}
	if c.Keys != nil {
		under = encryptedVFS{under, c.Keys}
	}
	size := int(c.Retention.SegmentBytes)
	meta := &walMeta{files: c.FS, path: filepath.Join(dir, walMetaFile)}
	if err := syncWAL(dir, meta); err != nil {
		return nil, 0, fmt.Errorf("directory %s: %w", dir, err)
	}
	if err := finishRotation(dir, segment.NewFiler(dir, under), meta, size, c.Keys != nil); err != nil {
		return nil, 0, fmt.Errorf("directory %s: %w", dir, err)
	}
	vfs, next := &trackingVFS{VFS: under}, &rotation{}
	w, err := wal.Open(dir,
		wal.WithSegmentFiler(&walFiler{Filer: segment.NewFiler(dir, vfs), next: next}),
		wal.WithMetaStore(rotationMeta{meta, next}),
		wal.WithSegmentSize(size),
		wal.WithLogger(logging.HCLog(c.Logger.Handler()).Named("wal")))
	if err != nil {
		// raft-wal does not close the files that it opened before the error.
		return nil, 0, errors.Join(fmt.Errorf("directory %s: %w", dir, err), vfs.closeAll())
	}
	vfs.stopTracking()
	bytes, err := walBytes(c.FS, dir, int64(size))
	if err != nil {
		return nil, 0, errors.Join(err, w.Close())
	}
	return &walLog{WAL: w, next: next}, bytes, nil
}

// syncWAL syncs the changes that the previous process may have left unsynced: its last append, the
// name of a new segment, and a new segment list. This is needed because a follower acknowledges an
// entry that is already in its log without writing it again.
func syncWAL(dir string, meta *walMeta) error {
	state, err := meta.Load(dir)
	if err != nil {
		return err
	}
	if n := len(state.Segments); n > 0 {
		if err := disk.Settle(meta.files, filepath.Join(dir, segment.FileName(state.Segments[n-1]))); err != nil {
			return err
		}
	}
	return disk.SyncDir(meta.files, dir)
}

// walBytes returns the total size of the segments minus one segment, because the newest segment is
// preallocated in full.
func walBytes(files disk.FS, dir string, segmentSize int64) (int64, error) {
	names, err := files.List(dir)
	if err != nil {
		return 0, err
	}
	var sum int64
	for _, name := range names {
		if filepath.Ext(name) != ".wal" {
			continue
		}
		info, err := files.Stat(filepath.Join(dir, name))
		if err != nil {
			return 0, err
		}
		sum += info.Size()
	}
	return max(0, sum-segmentSize), nil
}

// walFiler works around a bug in raft-wal. After a suffix deletion, raft-wal seals the truncated
// segment without an index block, and after a restart all its entries would be unreadable ("sealed
// segment has no index block"). walFiler scans such a segment in the same way as the newest
// segment.
//
// It also reports the creation of new segments to next.
type walFiler struct {
	*segment.Filer
	next *rotation
}

// Open implements types.SegmentFiler.
func (f *walFiler) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	if info.IndexStart != 0 {
		return f.Filer.Open(info)
	}
	return f.RecoverTail(info)
}

// trackingVFS records the files that it opens until stopTracking is called.
type trackingVFS struct {
	types.VFS

	mu      sync.Mutex
	open    []io.Closer
	stopped bool
}

func (v *trackingVFS) track(c io.Closer) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.stopped {
		v.open = append(v.open, c)
	}
}

// Create implements types.VFS. It removes the file if its space cannot be allocated.
func (v *trackingVFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := v.VFS.Create(dir, name, size)
	if err == nil {
		v.track(f)
		return f, nil
	}
	if !errors.Is(err, fs.ErrExist) {
		_ = v.Delete(dir, name)
	}
	return nil, fmt.Errorf("make %s with %d bytes: %w", filepath.Join(dir, name), size, err)
}

// OpenReader implements types.VFS.
func (v *trackingVFS) OpenReader(dir, name string) (types.ReadableFile, error) {
	f, err := v.VFS.OpenReader(dir, name)
	if err == nil {
		v.track(f)
	}
	return f, err
}

// OpenWriter implements types.VFS.
func (v *trackingVFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := v.VFS.OpenWriter(dir, name)
	if err == nil {
		v.track(f)
	}
	return f, err
}

func (v *trackingVFS) closeAll() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	var errs []error
	for _, c := range v.open {
		errs = append(errs, c.Close())
	}
	v.open = nil
	return errors.Join(errs...)
}

func (v *trackingVFS) stopTracking() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.open, v.stopped = nil, true
}
