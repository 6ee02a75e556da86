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
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/telemetry/logging"
)

// openWAL opens the WAL in dir and returns it with the sizes of its segments.
func openWAL(dir string, c Config) (backend, []sizeSample, error) {
	if err := prepareWAL(c.FS, dir); err != nil {
		return nil, nil, err
	}
	var under types.VFS = walFS{c.FS}
	if c.Keys != nil {
		under = encryptedVFS{under, c.Keys}
	}
	size := int(c.Retention.SegmentBytes)
	meta := &walMeta{files: c.FS, path: filepath.Join(dir, walMetaFile)}
	if err := syncWAL(dir, meta); err != nil {
		return nil, nil, fmt.Errorf("directory %s: %w", dir, err)
	}
	if err := finishRotation(dir, segment.NewFiler(dir, under), meta, size, c.Keys != nil); err != nil {
		return nil, nil, fmt.Errorf("directory %s: %w", dir, err)
	}
	vfs, next := &trackingVFS{VFS: under}, &rotation{}
	w, err := wal.Open(dir,
		wal.WithSegmentFiler(&walFiler{Filer: segment.NewFiler(dir, vfs), next: next}),
		wal.WithMetaStore(rotationMeta{meta, next}),
		wal.WithSegmentSize(size),
		wal.WithLogger(logging.HCLog(c.Logger.Handler()).Named("wal")))
	if err != nil {
		// raft-wal does not close the files that it opened before the error.
		return nil, nil, errors.Join(fmt.Errorf("directory %s: %w", dir, err), vfs.closeAll())
	}
	vfs.stopTracking()
	sizes, err := segmentSizes(dir, meta)
	if err != nil {
		return nil, nil, errors.Join(err, w.Close())
	}
	return &walLog{WAL: w, next: next}, sizes, nil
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

// segmentSizes returns one sample for each sealed segment. It omits the newest segment, which is
// preallocated in full.
func segmentSizes(dir string, meta *walMeta) ([]sizeSample, error) {
	state, err := meta.Load(dir)
	if err != nil {
		return nil, err
	}
	var samples []sizeSample
	var total int64
	for _, s := range state.Segments {
		if s.SealTime.IsZero() {
			continue
		}
		info, err := meta.files.Stat(filepath.Join(dir, segment.FileName(s)))
		if err != nil {
			return nil, err
		}
		total += info.Size()
		samples = append(samples, sizeSample{s.MaxIndex, total})
	}
	return samples, nil
}

// walFiler opens sealed segments that have no index block, which raft-wal rejects. finishRotation
// seals such segments, and so did raft-wal 0.4.0 after a suffix deletion. walFiler scans them in the
// same way as the newest segment.
//
// walFiler also reports the creation of each new segment to the rotation in its field next.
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
	return nil, fmt.Errorf("create %s with %d bytes: %w", filepath.Join(dir, name), size, err)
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

// walLog wraps raft-wal so that an append that fills the newest segment returns only after the next
// segment exists.
//
// raft-wal creates the next segment in the background. It only logs a failure such as a full disk,
// and the next append then fails without reporting the cause.
type walLog struct {
	*wal.WAL
	next *rotation
	// writing makes Close wait for an append. Close would cancel the rotation that the append awaits.
	writing sync.Mutex
}

// StoreLogs implements backend. The entries may be durable although it returns an error.
func (l *walLog) StoreLogs(logs []*raft.Log) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	if err := l.WAL.StoreLogs(logs); err != nil {
		return err
	}
	if err := l.next.await(); err != nil {
		return fmt.Errorf("create the next log file: %w", err)
	}
	return nil
}

// StoreLog implements backend.
func (l *walLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// Close implements backend.
func (l *walLog) Close() error {
	l.writing.Lock()
	defer l.writing.Unlock()
	return l.WAL.Close()
}

// rotation tracks raft-wal's creation of a new segment. raft-wal first adds the segment to its
// segment list and then creates the file. Both steps call this package's wrappers, and raft-wal
// holds its own lock until it uses the new segment.
type rotation struct {
	// pending is set while an append waits for raft-wal to create the next segment. Only the
	// appending goroutine uses it.
	pending bool
	// result receives the outcome of creating the next segment. It has capacity 1, and is recreated
	// for each new segment.
	result chan error
}

// expect records that the log's newest segment is full, so that raft-wal is about to create the
// next one.
func (n *rotation) expect() {
	n.pending, n.result = true, make(chan error, 1)
}

// ended records the outcome of an attempt to create a segment. It does not block, because some
// attempts have no waiter.
func (n *rotation) ended(err error) {
	select {
	case n.result <- err:
	default:
	}
}

// await waits until raft-wal has created the next segment, if it is doing so, and returns the error
// of that attempt.
func (n *rotation) await() error {
	if !n.pending {
		return nil
	}
	n.pending = false
	return <-n.result
}

// rotationMeta stores raft-wal's list of segments. If a write of the list fails, it reports the
// error to the append that waits for a new segment.
type rotationMeta struct {
	*walMeta
	next *rotation
}

// CommitState implements types.MetaStore.
func (m rotationMeta) CommitState(state types.PersistentState) error {
	err := m.walMeta.CommitState(state)
	if err != nil {
		m.next.ended(err)
	}
	return err
}

// rotationWriter is a segment writer that notifies the rotation when its segment is full.
type rotationWriter struct {
	types.SegmentWriter
	next *rotation
}

// Sealed implements types.SegmentWriter. raft-wal calls it after each append.
func (w rotationWriter) Sealed() (full bool, indexStart uint64, err error) {
	full, indexStart, err = w.SegmentWriter.Sealed()
	if full && err == nil {
		w.next.expect()
	}
	return full, indexStart, err
}

// Create implements types.SegmentFiler.
func (f *walFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.Filer.Create(info)
	f.next.ended(err)
	if err != nil {
		return nil, err
	}
	return rotationWriter{w, f.next}, nil
}

// RecoverTail implements types.SegmentFiler.
func (f *walFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.Filer.RecoverTail(info)
	if err != nil {
		return nil, err
	}
	return rotationWriter{w, f.next}, nil
}

// finishRotation completes a segment rotation that a crash interrupted: it lists the full segment
// as sealed and adds a new one. Otherwise raft-wal would try to append to the full segment, and
// permanently reject every append with types.ErrSealed. Replicas fill their segments at the same
// entry, so a cluster-wide power failure could do that to a quorum. An interrupted suffix deletion
// leaves a segment in the same state.
//
// As usual, an append that did not completely reach the disk is discarded. If a segment that is due
// for rotation is then empty, finishRotation deletes its file instead, and raft-wal creates it again.
//
// If always is set, finishRotation rotates even if the newest segment is not full, so that it is
// never appended to.
func finishRotation(dir string, filer *segment.Filer, meta *walMeta, size int, always bool) error {
	state, err := meta.Load("")
	if err != nil || len(state.Segments) == 0 {
		return err
	}
	newest := &state.Segments[len(state.Segments)-1]
	if !newest.SealTime.IsZero() {
		return nil
	}
	w, err := filer.RecoverTail(*newest)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the segment is in the segment list, but its file does not exist yet
	}
	if err != nil {
		return err
	}
	last := w.LastIndex()
	full, _, err := w.Sealed()
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	if !full && !always {
		return nil
	}
	if last == 0 { // a segment also counts as full if its only append was discarded
		return dropEmpty(meta.files, filer, dir, *newest)
	}
	// Leave IndexStart unset, because it is wrong after a torn append; see walFiler.
	newest.SealTime, newest.MaxIndex = time.Now(), last
	state.Segments = append(state.Segments, types.SegmentInfo{
		ID: state.NextSegmentID, BaseIndex: last + 1, MinIndex: last + 1, SizeLimit: uint32(size), Codec: newest.Codec, CreateTime: time.Now(),
	})
	state.NextSegmentID++
	return meta.CommitState(state)
}
