// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"errors"
	"path/filepath"
	"time"

	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Successor is a new data directory for the first node of a cluster that replaces another cluster.
// It has no node.json until [Successor.Finish], so no node can start from a partial directory.
type Successor struct {
	Path string
	// State is the node's identity. Its cluster ID and generation are new, and greater than those
	// of the old cluster.
	State State
	files disk.FS
	lock  disk.File
}

// CreateSuccessor creates a data directory for the named node at path, which must be empty or not
// exist. before is the newest state of the replaced cluster, and generation is the generation which
// that cluster has reached. Errors are of type *halt.Error.
func CreateSuccessor(files disk.FS, path, name string, before State, generation uint64) (*Successor, error) {
	refuse := func(err error, hint string) (*Successor, error) {
		return nil, &halt.Error{Reason: halt.Directory, Where: path, Err: err, Hint: hint}
	}
	if err := CheckNodeName(name); err != nil {
		return refuse(err, "")
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return refuse(err, "")
	}
	now := time.Now()
	floor := before.ClusterID
	if promised := before.maxPromised(); promised.Compare(floor) > 0 {
		floor = promised
	}
	id, err := newClusterID(now, floor, before.ClusterID.HasSafeDefaults())
	if err != nil {
		return refuse(err, "")
	}
	if _, err := makePrivate(files, path); err != nil {
		return nil, err
	}
	entries, err := files.ReadDir(path)
	if err != nil {
		return refuse(err, "")
	}
	if !isNew(entries) {
		return refuse(errors.New("it is not empty"), "name a new directory")
	}
	lock, err := lockDirectory(files, path)
	if err != nil {
		return nil, err
	}
	return &Successor{Path: path, files: files, lock: lock, State: State{
		Format: format, Node: newNodeID(name), ClusterID: id, Started: true,
		Generation: max(generation+1, uint64(max(now.Unix(), 1))),
	}}, nil
}

// Finish durably writes node.json and unlocks the directory, so that the node can start from it.
func (s *Successor) Finish() error {
	data, err := encodeState(s.State)
	if err == nil {
		err = syncParents(s.files, s.Path)
	}
	if err == nil {
		err = disk.WriteFile(s.files, filepath.Join(s.Path, nodeFileName), data)
	}
	if err != nil {
		return errors.Join(&halt.Error{Reason: halt.Directory, Where: s.Path, Err: err}, s.Discard())
	}
	return s.lock.Close()
}

// Discard removes the directory's contents, but not the directory itself.
func (s *Successor) Discard() error {
	errs := []error{s.lock.Close()}
	entries, err := s.files.ReadDir(s.Path)
	errs = append(errs, err)
	for _, entry := range entries {
		if entry.Name() != lostAndFound {
			errs = append(errs, s.files.RemoveAll(filepath.Join(s.Path, entry.Name())))
		}
	}
	return errors.Join(errs...)
}
