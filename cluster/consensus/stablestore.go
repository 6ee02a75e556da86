// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/hawserdb/hawser/internal/halt"
)

// stableFile is the name of the file that stores the term and vote.
const stableFile = "stable.db"

// These are the keys under which raft stores its term and vote.
const (
	keyTerm     = "CurrentTerm"
	keyVoteTerm = "LastVoteTerm"
	keyVoteCand = "LastVoteCand"
)

// recordKey is the database key of the term and vote. It is the only key in the file.
var recordKey = []byte("hard-state")

// hardState holds the term and vote, which a replica must never lose.
type hardState struct {
	term     uint64
	voteTerm uint64
	voteFor  string
}

// encode returns the stored form of h. It consists of the format version (u8), the term and the
// vote's term (both u64, LE), the candidate's ID, and a CRC32C.
func (h hardState) encode() []byte {
	b := append(make([]byte, 0, 21+len(h.voteFor)), 1)
	b = binary.LittleEndian.AppendUint64(b, h.term)
	b = binary.LittleEndian.AppendUint64(b, h.voteTerm)
	b = append(b, h.voteFor...)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func decodeHardState(b []byte) (hardState, error) {
	if len(b) < 21 || b[0] != 1 {
		return hardState{}, fmt.Errorf("invalid term and vote record of %d bytes", len(b))
	}
	body, tail := b[:len(b)-4], b[len(b)-4:]
	if got, want := crc32.Checksum(body, castagnoli), binary.LittleEndian.Uint32(tail); got != want {
		return hardState{}, fmt.Errorf("checksum is %08x, want %08x", got, want)
	}
	return hardState{
		term:     binary.LittleEndian.Uint64(b[1:]),
		voteTerm: binary.LittleEndian.Uint64(b[9:]),
		voteFor:  string(body[17:]),
	}, nil
}

// stableStore implements raft.StableStore. It stores the term and vote as one checksummed record,
// written in one transaction.
//
// Raft writes a vote's term and candidate separately. A crash between the writes would pair the new
// term with the old candidate, which would then receive a vote without a check of its log
// (raft#661). So stableStore stages the vote's term until the candidate is set.
type stableStore struct {
	path     string
	failStop *failStop

	mu     sync.Mutex
	db     *boltDB
	state  hardState // the contents of the file
	staged uint64    // the term of a vote, kept in memory until the vote's candidate is set
}

// openStable opens the store at path. If the file is missing and create is set, it creates the
// file.
func openStable(path string, create bool, l *failStop) (*stableStore, error) {
	s := &stableStore{path: path, failStop: l}
	err := catchPanic(path, "open term and vote", func() error { return s.open(create) })
	if err != nil {
		if s.db != nil {
			_ = catchPanic(path, "close", s.db.Close)
		}
		return nil, halt.Wrap(openReason(err, halt.Stable), path, fmt.Errorf("open term and vote: %w", err))
	}
	return s, nil
}

func (s *stableStore) open(create bool) error {
	if !exists(s.failStop.files, s.path) {
		if !create {
			return damaged(s.path, "the file with term and vote is missing, but the node took part in elections")
		}
		first := func(b *boltDB) error { return b.Set(recordKey, hardState{}.encode()) }
		if err := createBolt(s.failStop.files, s.path, first); err != nil {
			return err
		}
	}
	if err := checkBolt(s.failStop.files, s.path); err != nil {
		return err
	}
	var err error
	if s.db, err = openBolt(s.failStop.files, s.path); err != nil {
		return err
	}
	b, err := s.db.Get(recordKey)
	if err != nil {
		return damaged(s.path, "read term and vote: %w", err)
	}
	if s.state, err = decodeHardState(b); err != nil {
		return damaged(s.path, "read term and vote: %w", err)
	}
	return nil
}

// current returns the stored state.
func (s *stableStore) current() hardState {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// GetUint64 implements raft.StableStore.
func (s *stableStore) GetUint64(key []byte) (uint64, error) {
	state := s.current()
	switch string(key) {
	case keyTerm:
		return state.term, nil
	case keyVoteTerm:
		return state.voteTerm, nil
	}
	return 0, s.unknown(key)
}

// Get implements raft.StableStore.
func (s *stableStore) Get(key []byte) ([]byte, error) {
	if string(key) != keyVoteCand {
		return nil, s.unknown(key)
	}
	return []byte(s.current().voteFor), nil
}

// SetUint64 implements raft.StableStore. It keeps the term of a vote in memory until Set writes it
// together with the candidate.
func (s *stableStore) SetUint64(key []byte, value uint64) error {
	s.mu.Lock()
	next := s.state
	switch string(key) {
	case keyTerm:
		next.term = value
	case keyVoteTerm:
		s.staged = value
		s.mu.Unlock()
		return s.failStop.park(s.failStop.Err())
	default:
		s.mu.Unlock()
		return s.failStop.park(s.unknown(key))
	}
	err := s.writeLocked(next)
	s.mu.Unlock()
	return s.failStop.park(err)
}

// Set implements raft.StableStore. It writes the candidate of a vote together with the vote's term,
// which SetUint64 has kept in memory.
func (s *stableStore) Set(key, value []byte) error {
	if string(key) != keyVoteCand {
		return s.failStop.park(s.unknown(key))
	}
	s.mu.Lock()
	next := s.state
	next.voteTerm, next.voteFor = s.staged, string(value)
	err := s.writeLocked(next)
	s.mu.Unlock()
	return s.failStop.park(err)
}

func (s *stableStore) writeLocked(next hardState) error {
	if next == s.state {
		return nil // skip an unchanged value even after a failure, because raft rewrites its term at startup
	}
	if s.db == nil {
		return errClosed
	}
	return s.failStop.do(halt.Stable, s.path, "write term and vote", func() error {
		if next.term < s.state.term || next.voteTerm < s.state.voteTerm {
			return fmt.Errorf("refused: %+v is older than the stored %+v", next, s.state)
		}
		if err := s.db.Set(recordKey, next.encode()); err != nil {
			return err
		}
		s.failStop.disk.RecordCompletion()
		s.state = next
		return nil
	})
}

// undoBootstrap reverts a bootstrap that a crash interrupted. Raft writes term 1 first, and then
// the initial configuration entry. A node with only the term appears to have been in a cluster, and
// can be neither bootstrapped again nor elected. No election is ever held in term 1, so a replica
// with an empty log, no vote and term 1 has made no promises. The caller must check that the log is
// empty.
func (s *stableStore) undoBootstrap() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state != (hardState{term: 1}) {
		return nil
	}
	return s.failStop.do(halt.Stable, s.path, "undo a partial bootstrap", func() error {
		if err := s.db.Set(recordKey, hardState{}.encode()); err != nil {
			return err
		}
		s.state = hardState{}
		return nil
	})
}

func (s *stableStore) unknown(key []byte) error {
	return s.failStop.fail(halt.Wrap(halt.Stable, s.path, fmt.Errorf("unknown key %q", key)))
}

// Close closes the file.
func (s *stableStore) Close() error {
	s.failStop.unpark()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.db == nil {
		return errClosed
	}
	err := catchPanic(s.path, "close", s.db.Close)
	s.db = nil
	return err
}
