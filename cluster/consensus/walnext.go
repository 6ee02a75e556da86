// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// walLog wraps raft-wal so that an append that fills the newest segment returns only after the next
// segment exists.
//
// raft-wal lists and creates the next segment in the background, and only appends wait for that. A
// deletion that runs first makes it seal the wrong segment and list a new one that starts at entry
// 1, which destroys the segment list. Also, raft-wal only logs a rotation error such as a full
// disk, and the next append fails without reporting the cause.
type walLog struct {
	*wal.WAL
	next *rotation
	// writing is held by every call that changes the log.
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
		return fmt.Errorf("make the next file of the log: %w", err)
	}
	return nil
}

// StoreLog implements backend.
func (l *walLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// DeleteRange implements backend.
func (l *walLog) DeleteRange(lo, hi uint64) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	return l.WAL.DeleteRange(lo, hi)
}

// Close implements backend.
func (l *walLog) Close() error {
	l.writing.Lock()
	defer l.writing.Unlock()
	return l.WAL.Close()
}

// rotation tracks raft-wal's creation of a new segment. raft-wal first lists the segment and then
// creates its file. Both steps call this package's wrappers, and raft-wal holds its own lock until
// it uses the new segment.
type rotation struct {
	// pending is set while an append waits for the segment. Only the appending goroutine uses it.
	pending bool
	// result receives the outcome of the rotation. It has capacity 1, and is recreated for each
	// rotation.
	result chan error
}

// expect records that the newest segment is full.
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

// await waits for the pending rotation, if any, and returns its error.
func (n *rotation) await() error {
	if !n.pending {
		return nil
	}
	n.pending = false
	return <-n.result
}

// rotationMeta notifies next when the segment list cannot be written.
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

// rotationWriter notifies next when its segment is full.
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
// entry, so a cluster-wide power failure could do that to a quorum.
//
// As usual, an append that did not completely reach the disk is discarded.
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
		return nil // listed but not yet created
	}
	if err != nil {
		return err
	}
	last := w.LastIndex()
	full, _, err := w.Sealed()
	if err = errors.Join(err, w.Close()); err == nil && always && last == 0 {
		return dropEmpty(meta.files, filer, dir, *newest)
	}
	if err != nil || last == 0 || !full && !always {
		return err
	}
	// Leave IndexStart unset, because it is wrong after a torn append; see walFiler.
	newest.SealTime, newest.MaxIndex = time.Now(), last
	state.Segments = append(state.Segments, types.SegmentInfo{
		ID: state.NextSegmentID, BaseIndex: last + 1, MinIndex: last + 1, SizeLimit: uint32(size), Codec: newest.Codec, CreateTime: time.Now(),
	})
	state.NextSegmentID++
	return meta.CommitState(state)
}
