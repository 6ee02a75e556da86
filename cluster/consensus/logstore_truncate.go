// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/halt"
)

// DeleteRange implements raft.LogStore. Raft deletes two kinds of range: a prefix, after the state
// machine was flushed, and a suffix that conflicts with the leader's log. A range that starts at
// the first index counts as a prefix, even if it is the whole log, and the entries from keepFrom on
// are then retained. If the range contains other entries that must be kept, the replica stops
// instead.
func (s *logStore) DeleteRange(lo, hi uint64) error {
	first, _ := s.bounds()
	if lo <= first && lo <= max(s.progress.Applied(), s.progress.Commit()) {
		keep := s.keepFrom.Load()
		if keep <= lo {
			return s.failStop.Err()
		}
		hi = min(hi, keep-1)
	}
	return s.remove(lo, hi)
}

// remove deletes a prefix, a suffix or the whole log.
func (s *logStore) remove(lo, hi uint64) error {
	s.reads.Lock()
	defer s.reads.Unlock()
	s.mu.Lock()
	first, last := s.first, s.last
	s.mu.Unlock()
	hi = min(hi, last)
	if first == 0 || lo > hi || hi < first {
		return s.failStop.Err()
	}
	lo = max(lo, first)
	what := fmt.Sprintf("delete entries %d to %d", lo, hi)
	err := s.failStop.do(halt.Log, s.path, what, func() error {
		if err := s.checkDelete(lo, hi, first, last); err != nil {
			return err
		}
		if err := s.rewindMarker(lo, hi, first, last); err != nil {
			return err
		}
		return s.backend.DeleteRange(lo, hi)
	})
	if err != nil {
		return err
	}
	return s.deleted(lo, hi)
}

// checkDelete returns an error if [lo, hi] contains an entry that must be kept.
//
// Invariant: an entry that is committed, applied or covered by an installed snapshot is removed
// only from the front, and only if its effects would survive a power failure.
func (s *logStore) checkDelete(lo, hi, first, last uint64) error {
	s.mu.Lock()
	installed := s.installed.index
	s.mu.Unlock()
	needed := max(s.progress.Applied(), s.progress.Commit())
	if keep := max(needed, installed); lo > keep {
		return nil
	}
	switch {
	case lo != first && hi == last:
		return s.contradicted(lo, max(needed, installed))
	case lo != first:
		return fmt.Errorf("refused: entries up to %d are committed, applied or in a snapshot", max(needed, installed))
	}
	durable, err := s.progress.Durable()
	if err != nil {
		return err
	}
	if lost := min(hi, needed); lost > durable {
		return fmt.Errorf("refused: the state machine is durable only up to index %d", durable)
	}
	return nil
}

// contradicted quarantines the data directory and returns the fatal error for a conflict with the
// leader. The leader's entries differ starting at index at, although this replica has committed all
// entries up to index committed.
func (s *logStore) contradicted(at, committed uint64) error {
	err := Contradicted(s.failStop.dir, fmt.Sprintf("entries up to %d are committed on this node, but the leader has conflicting entries from %d on", committed, at))
	return errors.Join(err, Quarantine(s.failStop.files, s.failStop.dir, err))
}

// Contradicted returns the fatal error for a replica whose committed entries differ from the
// cluster's. A quorum has lost those entries, and dir may hold the last copy.
func Contradicted(dir, how string) error {
	return &halt.Error{
		Reason: halt.Contradicted, Where: dir,
		Err: fmt.Errorf("%s: members have lost acknowledged entries, which happens when a data directory is restored from an old copy", how),
		Hint: fmt.Sprintf("keep this directory: %s writes its data to an archive, from which "+
			"\"hawser snapshot restore\" can restore agents; then start the node with an empty directory",
			hawser.Suggest("hawser recover archive FILE", nil, "--data-dir", dir).InText()),
	}
}

// rewindMarker moves the end marker to the last entry that will remain. It must run before [lo, hi]
// is deleted.
func (s *logStore) rewindMarker(lo, hi, first, last uint64) error {
	if hi < last {
		return nil
	}
	if lo == first {
		return s.endMarker.rewind(position{})
	}
	var end raft.Log
	if !s.cache.get(lo-1, &end) {
		if err := s.read(lo-1, &end); err != nil {
			return err
		}
	}
	return s.endMarker.rewind(endOf([]raft.Log{end}))
}

// deleted updates the in-memory state after the removal of [lo, hi].
func (s *logStore) deleted(lo, hi uint64) error {
	s.cache.remove(lo, hi)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case lo == s.first && hi >= s.last:
		s.first, s.last = 0, 0
		s.sizes.reset(0, 0, nil)
		s.configs.truncate(lo)
	case lo == s.first:
		s.first = hi + 1
		s.sizes.removePrefix(hi)
	default:
		s.last = lo - 1
		s.sizes.removeSuffix(lo)
		s.configs.truncate(lo)
	}
	return nil
}

// reset empties the log after the checkpoint at id was installed.
func (s *logStore) reset(id entryID) error {
	s.mu.Lock()
	first, last := s.first, s.last
	s.installed = id
	s.mu.Unlock()
	return s.remove(first, last)
}

// contains reports whether entry id is in the log or is the last entry of the installed snapshot.
func (s *logStore) contains(id entryID) bool {
	s.mu.Lock()
	installed := s.installed
	s.mu.Unlock()
	if id == installed {
		return true
	}
	var l raft.Log
	return s.get(id.index, &l) == nil && l.Term == id.term
}
