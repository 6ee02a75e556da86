// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

const (
	// sendDir contains the checkpoints that the leader offers.
	sendDir = "send/raft"
	// installDir is where older releases stored received checkpoints.
	installDir = "install"
)

// snapshotStore implements raft.SnapshotStore without storing anything. The state machine's durable
// state is the only snapshot, and is always current. Taking a snapshot flushes the state machine so
// that raft may truncate the log. The cost does not depend on the size of the state.
type snapshotStore struct {
	files   disk.FS
	machine Machine
	keys    *encryption.Keys
	// checkHealthy returns an error if the state must not be offered. It may be nil.
	checkHealthy func() error
	send         string
	// opened counts the calls of Open.
	opened atomic.Uint64
}

// newSnapshotStore returns a snapshotStore, and removes the files left by an interrupted transfer.
func newSnapshotStore(cfg Config) (*snapshotStore, error) {
	s := &snapshotStore{files: cfg.FS, machine: cfg.Machine, keys: cfg.Keys, checkHealthy: cfg.Sound, send: filepath.Join(cfg.Dir, sendDir)}
	return s, errors.Join(s.close(), s.files.RemoveAll(filepath.Join(cfg.Dir, installDir)))
}

// snapshotMeta converts meta to a raft.SnapshotMeta.
func snapshotMeta(meta fsm.Meta, size int64) (*raft.SnapshotMeta, error) {
	conf, err := decodeConfiguration(meta.Configuration)
	if err != nil {
		return nil, err
	}
	return &raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: fmt.Sprintf("%d-%d", meta.Term, meta.Index), Index: meta.Index, Term: meta.Term,
		Configuration: conf, ConfigurationIndex: meta.ConfigurationIndex, Size: size,
	}, nil
}

// List implements raft.SnapshotStore. It describes the state that would survive a power failure.
func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	meta, err := s.machine.Durable()
	if err != nil || meta.Index == 0 {
		return nil, err
	}
	m, err := snapshotMeta(meta, 0)
	if err != nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{m}, nil
}

// Create implements raft.SnapshotStore. Raft calls it only for local snapshots, which contain no
// data; see persister.
func (*snapshotStore) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport) (raft.SnapshotSink, error) {
	return &raft.DiscardSnapshotSink{}, nil
}

// Open implements raft.SnapshotStore. Raft calls it when a member needs entries that the leader's
// log no longer contains. Open ignores the ID, and returns a new checkpoint with its metadata.
func (s *snapshotStore) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if err := s.files.MkdirAll(s.send, 0o700); err != nil {
		return nil, nil, err
	}
	dir := filepath.Join(s.send, strconv.FormatUint(s.opened.Add(1), 10))
	meta, stream, err := s.openCheckpoint(dir)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("checkpoint to send: %w", err), s.files.RemoveAll(dir))
	}
	return meta, &checkpointReader{PipeReader: stream, files: s.files, dir: dir}, nil
}

// close removes the checkpoints that were offered.
func (s *snapshotStore) close() error { return s.files.RemoveAll(s.send) }
