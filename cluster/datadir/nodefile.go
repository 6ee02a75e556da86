// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package datadir

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/atomicfile"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Store persists a node's [State]. It is safe for concurrent use.
type Store interface {
	// State returns a copy of the current state.
	State() State
	// Update calls change with a copy of the current state, and persists the result before it
	// returns. If change returns an error or changes nothing, Update writes nothing. change must
	// not call the store. An update that changes only addresses succeeds even on a full disk: the
	// addresses stay in memory, and the next update that finds space writes them.
	Update(change func(*State) error) error
}

// MarkStarted durably records that the node has Raft state, and therefore belongs to the cluster
// that it joined or promised to join. If the node has no such cluster, the Raft state must come
// from another node, and MarkStarted returns a *halt.Error.
func MarkStarted(store Store) error {
	return store.Update(func(s *State) error {
		id, generation := s.Identity()
		if id.IsZero() {
			return &halt.Error{
				Reason: halt.Directory, Where: nodeFileName,
				Err: fmt.Errorf("node %s has Raft state, but has never bootstrapped or joined a cluster", s.Node), Hint: "the data directory contains files from different nodes",
			}
		}
		s.ClusterID, s.Generation, s.Started = id, generation, true
		return nil
	})
}

const (
	nodeFileName    = "node.json"
	maxNodeFile     = 1 << 20
	checksumPrefix  = `{"checksum":"`
	checksumSuffix  = `","state":`
	checksumHexSize = 2 * sha256.Size
)

// NodeFile is the [Store] in node.json. Get it from [Directory.Node].
type NodeFile struct {
	files disk.FS
	path  string
	halt  halt.Func

	mu     sync.Mutex // held during writes, which are rare and must stay in order
	state  State
	dirty  bool  // the disk was full, so some addresses are in memory but not yet in the file
	broken error // a write failed: disk and memory may differ
}

// State implements [Store].
func (f *NodeFile) State() State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state.Clone()
}

// Update implements [Store]. If a write fails, Update returns a *halt.Error and passes it to the
// directory's halt function. All later updates then fail, because the file's content is unknown.
func (f *NodeFile) Update(change func(*State) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.broken != nil {
		return f.broken
	}
	next := f.state.Clone()
	if err := change(&next); err != nil {
		return err
	}
	before, err := encodeState(f.state)
	if err != nil {
		return err
	}
	after, err := encodeState(next)
	if err != nil {
		return fmt.Errorf("node state: %w", err)
	}
	if bytes.Equal(before, after) && !f.dirty {
		return nil
	}
	err = disk.WriteFile(f.files, f.path, after)
	f.dirty = halt.Full(err) && errors.Is(err, atomicfile.ErrKept) && f.state.equalExceptBook(next)
	if err != nil && !f.dirty {
		f.broken = &halt.Error{Reason: halt.Directory, Where: f.path, Err: err}
		if f.halt != nil {
			f.halt(f.broken)
		}
		return f.broken
	}
	f.state = next.Clone()
	return nil
}

// encodeState returns the file format of s, or an error if s is invalid. The format is
// {"checksum":"<sha-256 of the state>","state":{...}}.
func encodeState(s State) ([]byte, error) {
	if err := s.Validate(); err != nil {
		return nil, err
	}
	body, err := json.MarshalIndent(s, "", " ")
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	b.WriteString(checksumPrefix)
	b.WriteString(checksum(body))
	b.WriteString(checksumSuffix)
	b.Write(body)
	b.WriteString("}\n")
	return b.Bytes(), nil
}

func checksum(body []byte) string {
	sum := sha256.Sum256(body)
	return hex.EncodeToString(sum[:])
}

var (
	errDamaged = errors.New("does not match its checksum")
	// ErrNewer is wrapped by the error for a directory that a newer version has written.
	ErrNewer = errors.New("was written by a newer version")
)

// decodeState is the inverse of [encodeState]. It is safe on any input, and detects any changed
// byte.
func decodeState(data []byte) (State, error) {
	body, ok := bytes.CutPrefix(data, []byte(checksumPrefix))
	if !ok || len(body) < checksumHexSize {
		return State{}, fmt.Errorf("%w: invalid header (file size %d bytes)", errDamaged, len(data))
	}
	sum := string(body[:checksumHexSize])
	body, ok = bytes.CutPrefix(body[checksumHexSize:], []byte(checksumSuffix))
	if !ok {
		return State{}, errDamaged
	}
	body, ok = bytes.CutSuffix(body, []byte("}\n"))
	if !ok || checksum(body) != sum {
		return State{}, errDamaged
	}
	var head struct {
		Format int `json:"format"`
	}
	if err := json.Unmarshal(body, &head); err != nil {
		return State{}, err
	}
	if head.Format > encryptedFormat {
		return State{}, fmt.Errorf("%w: the format is %d, but this binary supports at most %d", ErrNewer, head.Format, encryptedFormat)
	}
	var s State
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(&s); err != nil {
		return State{}, err
	}
	return s, s.Validate()
}

// readState reads and decodes the node.json at path.
func readState(files disk.FS, path string) (State, error) {
	f, err := disk.Open(files, path)
	if err != nil {
		return State{}, &halt.Error{Reason: halt.Directory, Where: path, Err: err}
	}
	data, err := io.ReadAll(io.LimitReader(f, maxNodeFile+1))
	if err = errors.Join(err, f.Close()); err != nil {
		return State{}, &halt.Error{Reason: halt.Directory, Where: path, Err: err}
	}
	s, err := decodeState(data)
	switch {
	case errors.Is(err, ErrNewer):
		return State{}, &halt.Error{Reason: halt.Directory, Where: path, Err: err, Hint: "start the node with a newer version of hawser"}
	case err != nil:
		return State{}, &halt.Error{
			Reason: halt.Damaged, Where: path, Err: err,
			Hint: "move the data directory aside and start with an empty one, so that the node rejoins as a new member",
		}
	}
	return s, nil
}
