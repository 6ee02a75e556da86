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
	// sendDir has the checkpoints that the leader offers.
	sendDir = "send/raft"
	// installDir is where released nodes received checkpoints.
	installDir = "install"
)

// snapshotStore is raft's snapshot store. It stores nothing: the machine's durable state is the one
// snapshot, and it is always current. Taking a snapshot makes the machine durable, so that raft may
// truncate the log. The cost does not depend on the size of the state.
type snapshotStore struct {
	files   disk.FS
	machine Machine
	keys    *encryption.Keys
	// checkHealthy returns why the state is not to be offered; may be nil.
	checkHealthy func() error
	send         string
	// opened counts the calls of Open.
	opened atomic.Uint64
}

// newSnapshotStore removes what an interrupted transfer left behind.
func newSnapshotStore(cfg Config) (*snapshotStore, error) {
	s := &snapshotStore{files: cfg.FS, machine: cfg.Machine, keys: cfg.Keys, checkHealthy: cfg.Sound, send: filepath.Join(cfg.Dir, sendDir)}
	return s, errors.Join(s.close(), s.files.RemoveAll(filepath.Join(cfg.Dir, installDir)))
}

// snapshotMeta is meta in raft's words.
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

// List implements raft.SnapshotStore: what the machine would have after a
// power cut.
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

// Create implements raft.SnapshotStore. Raft calls it only for a snapshot of this replica's own,
// which has no bytes; see persister.
func (*snapshotStore) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport) (raft.SnapshotSink, error) {
	return &raft.DiscardSnapshotSink{}, nil
}

// Open implements raft.SnapshotStore, for a leader whose log does not reach back to a member. It
// ignores the id, and returns a new checkpoint of the machine with that checkpoint's meta data.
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
