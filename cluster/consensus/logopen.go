// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// The names of the log's files.
const (
	walDir   = "wal"
	boltFile = "log.db"
	markFile = "mark"
)

// sizeStep is the maximum sampling interval of the log's size index, in bytes.
const sizeStep = 256 << 10

// markPath returns the path of the log's end marker.
func (c Config) markPath() string {
	if c.LogStore == LogBoltDB {
		return filepath.Join(c.Dir, markFile)
	}
	return filepath.Join(c.Dir, walDir, markFile)
}

// checkKind returns an error if the directory contains the other kind of log.
func (c Config) checkKind() error {
	other := filepath.Join(c.Dir, boltFile)
	if c.LogStore == LogBoltDB {
		other = filepath.Join(c.Dir, walDir)
	}
	if exists(c.FS, other) {
		return &halt.Error{
			Reason: halt.Directory, Where: other, Hint: "start with the log store that the directory was made with",
			Err: fmt.Errorf("the log store is %q, but the directory holds another kind of log", c.LogStore),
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
	var bytes int64
	path := filepath.Join(c.Dir, walDir)
	open := func() (err error) { b, bytes, err = openWAL(path, c); return err }
	if c.LogStore == LogBoltDB {
		path = filepath.Join(c.Dir, boltFile)
		open = func() (err error) { b, bytes, err = openBoltLog(c.FS, path, c.markPath()); return err }
	}
	if err := catchPanic(path, "open the log", open); err != nil {
		return nil, openError(err, path)
	}
	if m, ok := c.Machine.(interface{ Disk() *disk.Progress }); ok {
		l.disk = m.Disk() // all files of a node are on one disk
	}
	s := &logStore{
		backend: b, path: path, failStop: l, progress: progress,
		cache: logCache{max: c.Retention.CacheBytes}, sizes: sizeIndex{step: min(sizeStep, 1+c.Retention.KeepBytes/16)},
	}
	s.latency.progress, s.latency.onAppend = l.disk, c.OnAppend
	s.keepFrom.Store(math.MaxUint64)
	if err := catchPanic(path, "open the log", func() error { return s.recover(c.markPath(), bytes) }); err != nil {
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

// openReason classifies an error from opening a file. It distinguishes a corrupt file from one that
// cannot be opened, for which it uses the given reason.
func openReason(err error, reason halt.Reason) halt.Reason {
	if errors.Is(err, bbolt.ErrTimeout) {
		return halt.Directory // another process has it open
	}
	return halt.Opening(err, reason)
}

// recover loads the first and last index, and checks the end of the log against the end marker.
func (s *logStore) recover(markPath string, bytes int64) error {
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
	s.sizes.reset(s.first, last, bytes)
	var l raft.Log
	if at.index >= s.first {
		if err := s.read(at.index, &l); err != nil {
			return err
		}
		if end := endOf([]raft.Log{l}); end != at {
			return damaged(s.path, "entry %d has checksum %08x, stored was %08x", at.index, end.sum, at.sum)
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
