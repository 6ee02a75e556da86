// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/raft-wal/types"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// walMeta stores raft-wal's segment list in one small file, which it replaces atomically:
//
//	8 hex digits of CRC32C, a space, JSON, a newline
//
// It replaces raft-wal's own bbolt store, which has no checksum over its content and is never
// closed. If that store is lost or empty, raft-wal assumes a new log and deletes every segment as
// unused.
type walMeta struct {
	files disk.FS
	path  string
}

var _ types.MetaStore = (*walMeta)(nil)

// errNoStable is returned by the unused stable store methods. stableStore holds the term and vote.
var errNoStable = errors.New("the log does not store term and vote")

// walMetaFile is the file's name within the log's directory.
const walMetaFile = "meta"

func encodeWalMeta(state types.PersistentState) ([]byte, error) {
	body, err := json.Marshal(state)
	if err != nil {
		return nil, err
	}
	return fmt.Appendf(nil, "%08x %s\n", crc32.Checksum(body, castagnoli), body), nil
}

func decodeWalMeta(b []byte) (types.PersistentState, error) {
	var state types.PersistentState
	body, ok := bytes.CutSuffix(b, []byte("\n"))
	if !ok || len(body) < 10 || body[8] != ' ' {
		return state, fmt.Errorf("file is truncated at %d bytes", len(b))
	}
	if want := fmt.Sprintf("%08x", crc32.Checksum(body[9:], castagnoli)); want != string(body[:8]) {
		return state, fmt.Errorf("checksum is %s, want %q", want, body[:8])
	}
	if err := json.Unmarshal(body[9:], &state); err != nil {
		return types.PersistentState{}, err
	}
	return state, nil
}

// Load implements types.MetaStore. The file must exist, because prepareWAL creates it.
func (m *walMeta) Load(string) (types.PersistentState, error) {
	b, err := disk.ReadFile(m.files, m.path)
	if err != nil {
		return types.PersistentState{}, damaged(m.path, "read the list of log files: %w", err)
	}
	state, err := decodeWalMeta(b)
	if err != nil {
		return types.PersistentState{}, damaged(m.path, "read the list of log files: %w", err)
	}
	return state, nil
}

// CommitState implements types.MetaStore.
func (m *walMeta) CommitState(state types.PersistentState) error {
	b, err := encodeWalMeta(state)
	if err != nil {
		return err
	}
	return disk.WriteFile(m.files, m.path, b)
}

// GetStable implements types.MetaStore; it is never used.
func (m *walMeta) GetStable([]byte) ([]byte, error) { return nil, errNoStable }

// SetStable implements types.MetaStore; it is never used.
func (m *walMeta) SetStable(_, _ []byte) error { return errNoStable }

// Close implements types.MetaStore.
func (m *walMeta) Close() error { return nil }

// prepareWAL initializes an empty log in dir if dir is new. It returns an error if dir has segments
// but no end marker. The marker is created last, so a directory whose initialization crashed still
// counts as new.
func prepareWAL(files disk.FS, dir string) error {
	meta, mk := filepath.Join(dir, walMetaFile), filepath.Join(dir, markFile)
	_, err := files.Stat(mk)
	if err == nil {
		return nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := files.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	names, err := files.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if disk.IsLogSegment(name.Name()) {
			return damaged(mk, "the end mark of the log is missing, but the log file %s exists", name.Name())
		}
	}
	b, err := encodeWalMeta(types.PersistentState{})
	if err != nil {
		return err
	}
	if err := disk.WriteFile(files, meta, b); err != nil {
		return err
	}
	if err := createMark(files, mk); err != nil {
		return err
	}
	return disk.SyncDir(files, filepath.Dir(dir))
}
