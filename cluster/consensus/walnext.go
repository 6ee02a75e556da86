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

// walLog is raft-wal with one difference: an append that fills the newest file returns
// after the next file is there.
//
// raft-wal lists and makes the next file in the background, and lets only appends wait for
// that. A deletion that came first had it seal the wrong file and list a new one from entry
// 1 on: the list of files was destroyed. An error, such as a full disk, was only logged, and
// the next append failed without it.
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

// rotation follows how raft-wal makes a new file: it lists the file, then creates it. Both
// go through our types, and raft-wal holds its own lock until it uses the new file.
type rotation struct {
	// pending is set while an append waits for the file; only that goroutine uses it.
	pending bool
	// result gets how the attempt ended; capacity 1, a new one for each file that is due.
	result chan error
}

// expect notes that the newest file is full.
func (n *rotation) expect() {
	n.pending, n.result = true, make(chan error, 1)
}

// ended notes how an attempt to make a file ended. Nobody waits for some of them.
func (n *rotation) ended(err error) {
	select {
	case n.result <- err:
	default:
	}
}

// await waits for the next file if one is due.
func (n *rotation) await() error {
	if !n.pending {
		return nil
	}
	n.pending = false
	return <-n.result
}

// rotationMeta tells next when a file could not be listed.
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

// rotationWriter tells next when its file is full.
type rotationWriter struct {
	types.SegmentWriter
	next *rotation
}

// Sealed implements types.SegmentWriter. raft-wal asks after each append.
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

// finishRotation does what raft-wal does after an append has filled the newest segment, if
// the process has ended before: it lists the segment as full, and a new one after it. raft-wal
// would take the full one for one to append to, and refuse every append for good
// (types.ErrSealed). Replicas fill theirs at the same entry, so that a power failure of all
// could do that to a majority.
//
// An append that did not wholly reach the disk is left out, as it always is.
//
// If always is set it does so whether the newest segment is full or not: nobody appends to it.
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
		return nil // it was listed, and not made yet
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
	// Without an IndexStart, see walFiler: that of a torn append is wrong.
	newest.SealTime, newest.MaxIndex = time.Now(), last
	state.Segments = append(state.Segments, types.SegmentInfo{
		ID: state.NextSegmentID, BaseIndex: last + 1, MinIndex: last + 1, SizeLimit: uint32(size), Codec: newest.Codec, CreateTime: time.Now(),
	})
	state.NextSegmentID++
	return meta.CommitState(state)
}
