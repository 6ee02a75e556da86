// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// backend is the storage underneath a logStore.
type backend interface {
	raft.LogStore
	io.Closer
	// IsMonotonic reports whether the log accepts only consecutive indexes.
	IsMonotonic() bool
}

// logStore implements raft.LogStore on top of a backend. It adds checksums, a cache of recent
// entries, an end marker, and protection against deleting required entries.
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
	// progress reports the state machine's progress, which determines the entries that the log must
	// keep.
	progress logProgress
	// onConfiguration is called when the latest configuration changes.
	onConfiguration func()
	// onOwnCommands receives the commands of this leader before they are written. It must not block
	// or modify them. May be nil.
	onOwnCommands func([]*raft.Log)
	// keepFrom is the first entry that log truncation must keep. It replaces raft's TrailingLogs
	// setting, which is relative to the end of the log and therefore shifts while entries are
	// appended.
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
	// nextAppend is closed by the next append. It is nil while no goroutine waits for an append.
	nextAppend chan struct{}
}

// logProgress is the view of the replica that a logStore needs.
type logProgress interface {
	// Applied returns the state machine's applied index.
	Applied() uint64
	// Durable returns the applied index that would survive a power failure.
	Durable() (uint64, error)
	// Commit returns the index that raft knows to be committed.
	Commit() uint64
	// IsLeader reports whether this replica is the leader. A leader sends the entries that it reads
	// to other replicas, so GetLog must not return a placeholder to it.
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

// get reads an entry from the cache or the backend. Unlike GetLog, it never makes up a placeholder
// for the last entry of an installed snapshot.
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
		return damaged(s.path, "entry %d: found entry %d instead", index, out.Index)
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
		// A snapshot that includes these entries was installed after skipCovered had checked them.
		// The leader will resend the request.
		return fmt.Errorf("entry %d is already covered by the snapshot at index %d", logs[0].Index, installed)
	}
	var copies []raft.Log
	defer s.latency.begin()()
	began, isSmall := time.Now(), isSmallAppend(logs)
	if isSmall {
		s.failStop.disk.Pacer.BeginCommit()
	}
	err := s.failStop.do(halt.Log, s.path, fmt.Sprintf("append entries from %d", logs[0].Index), func() error {
		var err error
		if copies, err = s.withChecksums(logs, last); err != nil {
			return err
		}
		pointers := make([]*raft.Log, len(copies))
		for i := range copies {
			pointers[i] = &copies[i]
		}
		if s.onOwnCommands != nil && isOwnCommand(logs[0]) {
			s.onOwnCommands(pointers)
		}
		if err := s.backend.StoreLogs(pointers); err != nil {
			return err
		}
		s.failStop.disk.RecordCompletion()
		if isSmall {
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

// isOwnCommand reports whether raft has just created l, as the leader, from a proposal. Every entry
// from another replica has a checksum. A leader stores each configuration alone.
func isOwnCommand(l *raft.Log) bool { return l.Type == raft.LogCommand && len(l.Extensions) == 0 }

// withChecksums checks that logs may follow index last, and returns copies that carry checksums.
func (s *logStore) withChecksums(logs []*raft.Log, last uint64) ([]raft.Log, error) {
	if applied := s.progress.Applied(); last == 0 && logs[0].Index > applied+1 {
		return nil, fmt.Errorf("entry %d would leave a gap: the state machine applied index %d and the log is empty", logs[0].Index, applied)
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
				return nil, fmt.Errorf("verify before storing: %w", err)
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
	if s.nextAppend != nil {
		close(s.nextAppend)
		s.nextAppend = nil
	}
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

// bytesBefore returns the approximate size of the log's entries below index.
func (s *logStore) bytesBefore(index uint64) int64 {
	first, _ := s.bounds()
	if first == 0 || index <= first {
		return 0
	}
	return s.sizes.total(index-1) - s.sizes.total(first-1)
}

// IsMonotonic implements raft.MonotonicLogStore.
func (s *logStore) IsMonotonic() bool { return s.backend.IsMonotonic() }

// errClosed is returned by a closed store. It does not count as a failure, because raft may still
// read the log after shutdown. Raft's metrics goroutine reads the log every ten seconds, and raft's
// shutdown does not wait for that goroutine.
var errClosed = errors.New("already closed")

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

// The names of the log's files.
const (
	walDir   = "wal"
	boltFile = "log.db"
	markFile = "mark"
)

// sizeStep is the maximum number of log bytes between two of the samples from which sizeIndex
// estimates the log's size.
const sizeStep = 256 << 10

// markPath returns the path of the file that records a lower bound for the end of the log; see
// logEndMarker.
func (c Config) markPath() string {
	if c.LogStore == LogBoltDB {
		return filepath.Join(c.Dir, markFile)
	}
	return filepath.Join(c.Dir, walDir, markFile)
}

// checkKind returns an error if the directory contains a log of a different store (WAL or bbolt)
// than the configured one.
func (c Config) checkKind() error {
	other := filepath.Join(c.Dir, boltFile)
	if c.LogStore == LogBoltDB {
		other = filepath.Join(c.Dir, walDir)
	}
	if exists(c.FS, other) {
		return &halt.Error{
			Reason: halt.Directory, Where: other, Hint: "start the node with the log store that the directory was created with",
			Err: fmt.Errorf("the log store is %q, but the directory contains a log of another type", c.LogStore),
		}
	}
	return nil
}

func exists(files disk.FS, path string) bool {
	_, err := files.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// openLog opens the log or creates an empty one, and verifies its end.
func openLog(c Config, l *failStop, progress logProgress) (*logStore, error) {
	var b backend
	var files []sizeSample
	path := filepath.Join(c.Dir, walDir)
	open := func() (err error) { b, files, err = openWAL(path, c); return err }
	if c.LogStore == LogBoltDB {
		path = filepath.Join(c.Dir, boltFile)
		open = func() (err error) { b, files, err = openBoltLog(c.FS, path, c.markPath()); return err }
	}
	if err := catchPanic(path, "open the log", open); err != nil {
		return nil, openError(err, path)
	}
	if m, ok := c.Machine.(watchedMachine); ok {
		l.executed = m.Executed
		l.disk = m.Disk() // all files of a node are on one disk, so share the engine's record of disk progress
	}
	s := &logStore{
		backend: b, path: path, failStop: l, progress: progress,
		cache: logCache{max: c.Retention.CacheBytes}, sizes: sizeIndex{step: min(sizeStep, 1+c.Retention.KeepBytes/16)},
	}
	s.latency.progress, s.latency.onAppend = l.disk, c.OnAppend
	s.keepFrom.Store(math.MaxUint64)
	if err := catchPanic(path, "open the log", func() error { return s.recover(c.markPath(), files) }); err != nil {
		_ = catchPanic(path, "close", b.Close)
		if s.endMarker != nil {
			_ = s.endMarker.Close()
		}
		return nil, openError(err, path)
	}
	return s, nil
}

// openError wraps err as the fatal error for a log that cannot be opened.
func openError(err error, path string) error {
	return halt.Wrap(openReason(err, halt.Log), path, fmt.Errorf("open the log: %w", err))
}

// openReason classifies an error from opening a file. It distinguishes a corrupt file from a file
// that cannot be opened. For a file that cannot be opened, it returns the given reason.
func openReason(err error, reason halt.Reason) halt.Reason {
	if errors.Is(err, bolterrors.ErrTimeout) {
		return halt.Directory // another process has the file open
	}
	return halt.Opening(err, reason)
}

// recover loads the first and last index, and checks the end of the log against the end marker.
func (s *logStore) recover(markPath string, files []sizeSample) error {
	var at position
	var err error
	if s.endMarker, at, err = openMark(s.failStop.files, markPath); err != nil {
		return err
	}
	if s.first, err = s.backend.FirstIndex(); err != nil {
		return err
	}
	last, err := s.backend.LastIndex()
	if err != nil {
		return err
	}
	if at.index > last {
		return damaged(s.path, "the log ends at entry %d, but entry %d was stored", last, at.index)
	}
	if last == 0 {
		s.first = 0
		return nil
	}
	s.sizes.reset(s.first, last, files)
	var l raft.Log
	if at.index >= s.first {
		if err := s.read(at.index, &l); err != nil {
			return err
		}
		if end := endOf([]raft.Log{l}); end != at {
			return damaged(s.path, "entry %d has checksum %08x, expected %08x", at.index, end.sum, at.sum)
		}
	}
	if err := s.read(last, &l); err != nil {
		return err
	}
	s.last = last
	return nil
}

// scan reads and verifies the entries starting at from, and records their configurations. Raft also
// reads them on start, but scan finds corruption before this node can vote.
func (s *logStore) scan(from uint64) error {
	for i := max(from, s.first); s.first != 0 && i <= s.last; i++ {
		var l raft.Log
		if err := catchPanic(s.path, "read the log", func() error { return s.read(i, &l) }); err != nil {
			return err
		}
		s.configs.add(&l)
		s.cache.add([]raft.Log{l})
	}
	return nil
}
