// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/halt"
)

// backend is the storage underneath a logStore.
type backend interface {
	raft.LogStore
	io.Closer
	// IsMonotonic reports whether the log accepts only consecutive indexes.
	IsMonotonic() bool
}

// logStore implements raft.LogStore. It adds to a backend checksums, a cache of recent entries, an
// end marker, and protection against deleting required entries.
//
// It supports raft's concurrency pattern: one writer, many readers, and a concurrent prefix
// deletion.
type logStore struct {
	backend
	path      string // for error messages
	failStop  *failStop
	endMarker *logEndMarker
	cache     logCache
	sizes     sizeIndex
	// progress determines which entries the log must keep.
	progress logProgress
	// onConfiguration is called when the latest configuration changes.
	onConfiguration func()
	// keepFrom is the first entry that a prefix deletion must keep. Raft's own setting counts back
	// from the end of the log, which may have moved since the replica chose what to keep.
	keepFrom atomic.Uint64
	// latency tracks the duration of appends.
	latency appendLatency

	// reads is read-locked for backend reads and write-locked for deletions, because raft-wal may
	// close a deleted segment's file while a reader is using it. It also guards closed.
	reads  sync.RWMutex
	closed bool

	mu        sync.Mutex
	first     uint64  // 0 if the log is empty
	last      uint64  // 0 if the log is empty
	installed entryID // the snapshot that was installed last
	configs   configHistory
}

// logProgress is the view of the replica that a logStore needs.
type logProgress interface {
	// Applied returns the state machine's applied index.
	Applied() uint64
	// Durable returns the applied index that would survive a power failure.
	Durable() (uint64, error)
	// Commit returns the index that raft knows to be committed.
	Commit() uint64
	// IsLeader reports whether entries may be read to be sent to others.
	IsLeader() bool
}

// entryID identifies a log entry uniquely by its index and term.
type entryID struct{ index, term uint64 }

var _ raft.MonotonicLogStore = (*logStore)(nil)

// FirstIndex implements raft.LogStore.
func (s *logStore) FirstIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.first, s.failStop.Err()
}

// LastIndex implements raft.LogStore.
func (s *logStore) LastIndex() (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last, s.failStop.Err()
}

// GetLog implements raft.LogStore. It verifies entries read from disk; cached entries were verified
// when stored. For a missing entry it returns raft.ErrLogNotFound unwrapped.
//
// On a non-leader, GetLog returns a placeholder for the index of the installed snapshot if the log
// lacks that entry. Otherwise raft could not compare its term, and would request the snapshot
// forever (raft#697). The placeholder has no checksum, so it can never be sent to or stored by
// another replica.
func (s *logStore) GetLog(index uint64, out *raft.Log) error {
	err := s.get(index, out)
	if err != nil && err != raft.ErrLogNotFound { //nolint:errorlint // raft compares with ==
		return s.failStop.park(err)
	}
	s.mu.Lock()
	installed := s.installed
	s.mu.Unlock()
	if index != installed.index || index == 0 || s.progress.IsLeader() {
		return err
	}
	if err != nil || out.Term != installed.term {
		*out = raft.Log{Index: installed.index, Term: installed.term, Type: raft.LogNoop}
	}
	return nil
}

// get reads an entry from the cache or the backend. Unlike GetLog, it never returns a placeholder.
func (s *logStore) get(index uint64, out *raft.Log) error {
	if err := s.failStop.Err(); err != nil {
		return err
	}
	if s.cache.get(index, out) {
		return nil
	}
	s.reads.RLock()
	defer s.reads.RUnlock()
	if s.closed {
		return errClosed
	}
	s.mu.Lock()
	first, last := s.first, s.last
	s.mu.Unlock()
	if first == 0 || index < first || index > last {
		return raft.ErrLogNotFound
	}
	return s.failStop.do(halt.Log, s.path, fmt.Sprintf("read entry %d", index), func() error { return s.read(index, out) })
}

// read reads and verifies an entry that must exist in the backend.
func (s *logStore) read(index uint64, out *raft.Log) error {
	if err := s.backend.GetLog(index, out); err != nil {
		return damaged(s.path, "entry %d: %w", index, err)
	}
	if out.Index != index {
		return damaged(s.path, "entry %d: found entry %d in its place", index, out.Index)
	}
	if err := verifyEntry(out); err != nil {
		return damaged(s.path, "%w", err)
	}
	return nil
}

// StoreLog implements raft.LogStore.
func (s *logStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. It adds a checksum to entries that lack one, which are the
// leader's own, and verifies the others. It does not modify or retain the given entries, but does
// retain their data.
func (s *logStore) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	s.mu.Lock()
	last, installed := s.last, s.installed.index
	s.mu.Unlock()
	if last == 0 && logs[0].Index <= installed {
		// The request passed skipCovered before the snapshot emptied the log. The leader will
		// resend it.
		return fmt.Errorf("entry %d comes too late: the snapshot at %d has it", logs[0].Index, installed)
	}
	var copies []raft.Log
	defer s.latency.begin()()
	began := time.Now()
	err := s.failStop.do(halt.Log, s.path, fmt.Sprintf("append entries from %d", logs[0].Index), func() error {
		var err error
		if copies, err = s.withChecksums(logs, last); err != nil {
			return err
		}
		pointers := make([]*raft.Log, len(copies))
		for i := range copies {
			pointers[i] = &copies[i]
		}
		if err := s.backend.StoreLogs(pointers); err != nil {
			return err
		}
		s.failStop.disk.Returned()
		if isSmallAppend(logs) {
			s.failStop.disk.Pacer.Committed(time.Since(began))
		}
		return s.endMarker.advance(endOf(copies))
	})
	if err != nil {
		return err
	}
	s.stored(copies)
	return nil
}

// withChecksums checks that logs may follow index last, and returns copies that carry checksums.
func (s *logStore) withChecksums(logs []*raft.Log, last uint64) ([]raft.Log, error) {
	if applied := s.progress.Applied(); last == 0 && logs[0].Index > applied+1 {
		return nil, fmt.Errorf("entry %d leaves a gap: the machine applied %d and the log is empty", logs[0].Index, applied)
	}
	copies := make([]raft.Log, len(logs))
	extensions := make([]byte, 0, len(logs)*extensionSize)
	for i, l := range logs {
		if last != 0 && l.Index != last+1 {
			return nil, fmt.Errorf("entry %d does not follow entry %d", l.Index, last)
		}
		last = l.Index
		copies[i] = *l
		if len(l.Extensions) != 0 {
			if err := verifyEntry(l); err != nil {
				return nil, fmt.Errorf("before it was stored: %w", err)
			}
			continue
		}
		extensions = appendExtension(extensions, entryChecksum(l))
		copies[i].Extensions = extensions[len(extensions)-extensionSize : len(extensions) : len(extensions)]
	}
	return copies, nil
}

// endOf returns the position of the last entry in logs.
func endOf(logs []raft.Log) position {
	l := &logs[len(logs)-1]
	sum, err := storedChecksum(l)
	if err != nil {
		sum = entryChecksum(l)
	}
	return position{index: l.Index, sum: sum}
}

// stored updates the in-memory state after logs became durable.
func (s *logStore) stored(logs []raft.Log) {
	var bytes int64
	for i := range logs {
		bytes += entryBytes(&logs[i])
	}
	s.cache.add(logs)
	s.sizes.add(logs[len(logs)-1].Index, bytes)
	s.mu.Lock()
	before := s.configs.latest().index
	if s.first == 0 {
		s.first = logs[0].Index
	}
	s.last = logs[len(logs)-1].Index
	for i := range logs {
		s.configs.add(&logs[i])
	}
	changed := s.configs.latest().index != before
	s.mu.Unlock()
	if changed && s.onConfiguration != nil {
		s.onConfiguration()
	}
}

// configurationCommitted drops the configurations that precede the one at index.
func (s *logStore) configurationCommitted(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.configs.committed(index)
}

// configuration returns the latest configuration.
func (s *logStore) configuration() configEntry {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.configs.latest()
}

// bounds returns the first and the last index, 0 if the log is empty.
func (s *logStore) bounds() (first, last uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.first, s.last
}

// IsMonotonic implements raft.MonotonicLogStore.
func (s *logStore) IsMonotonic() bool { return s.backend.IsMonotonic() }

// errClosed is returned by a closed store. It does not count as a failure, because raft's shutdown
// does not join its metrics goroutine, which reads the log every ten seconds.
var errClosed = errors.New("closed already")

// Close closes the files. All writes must have finished. Later reads return an error.
func (s *logStore) Close() error {
	s.reads.Lock()
	defer s.reads.Unlock()
	if s.closed {
		return errClosed
	}
	s.closed = true
	return errors.Join(catchPanic(s.path, "close", s.backend.Close), s.endMarker.Close())
}
