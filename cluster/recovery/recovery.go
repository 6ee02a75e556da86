// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// Node is the data of a stopped node. The caller must close it.
type Node struct {
	// Dir, ID and Cluster are the node's data directory, ID and cluster ID.
	Dir, ID string
	Cluster datadir.ClusterID
	// Machine has applied the node's whole log.
	Machine *fsm.Machine
	// Last and Term are the index and term of the last log entry. Committed is the newest entry
	// that the node knew to be committed, or 0 if that is not recorded.
	Last, Term, Committed uint64
	// Damage is the error that stopped the log replay, or nil. If it is set, Machine contains the
	// entries up to Last.
	Damage error
	// Closed is the reason why the directory is quarantined, or nil if a node may start from it.
	Closed error

	committedTerm uint64
	files         disk.FS
	dir           *datadir.Stopped
	copy          string
	keys          *encryption.Keys // nil if the directory is not encrypted
}

// Open reads the data directory of a stopped node. It copies the state and the log to a new folder
// in scratch, which needs enough free space; Close removes the folder. An encrypted directory
// requires secrets, and its copy is encrypted too.
func Open(ctx context.Context, files disk.FS, dir, scratch string, secrets encryption.Secrets, logger *slog.Logger) (*Node, error) {
	stopped, err := datadir.OpenStopped(files, dir)
	if err != nil {
		return nil, err
	}
	n := &Node{Dir: dir, ID: stopped.State.Node, files: files, dir: stopped, Closed: consensus.CheckQuarantine(files, stopped.Path)}
	n.Cluster, _ = stopped.State.Identity()
	n.Committed, n.committedTerm = consensus.ReadCommitIndex(files, stopped.Path)
	if n.keys, err = encryption.Load(files, stopped.Path, secrets); err != nil {
		return nil, errors.Join(&halt.Error{Reason: halt.Directory, Where: stopped.Path, Err: err}, n.Close())
	}
	if err := n.rebuild(ctx, scratch, logger); err != nil {
		return nil, errors.Join(fmt.Errorf("read the data directory of node %s: %w", n.ID, err), n.Close())
	}
	return n, nil
}

// rebuild copies the node's data to a new folder in scratch, and replays the log on that copy.
func (n *Node) rebuild(ctx context.Context, scratch string, logger *slog.Logger) (err error) {
	if n.copy, err = disk.MakeTempDir(n.files, scratch, datadir.ScratchPrefix); err != nil {
		return err
	}
	if err := copyData(ctx, n.files, n.dir.Path, n.copy); err != nil {
		return err
	}
	if n.Machine, err = fsm.Open(filepath.Join(n.copy, "state"), fsm.Options{FS: n.files, Logger: logger, Keys: n.keys}); err != nil {
		return err
	}
	n.Last, n.Term, err = consensus.Replay(ctx, n.files, n.copy, n.Machine, n.keys)
	if stopped, ok := errors.AsType[*halt.Error](err); ok && stopped.Reason == halt.Damaged {
		n.Damage = err
		applied, term := n.Machine.Applied()
		n.Last, n.Term = max(n.Last, applied), max(n.Term, term)
		return nil
	}
	return err
}

// Close removes the copy and unlocks the directory.
func (n *Node) Close() error {
	var errs []error
	if n.Machine != nil {
		errs = append(errs, n.Machine.Discard())
	}
	if n.copy != "" {
		errs = append(errs, n.files.RemoveAll(n.copy))
	}
	return errors.Join(append(errs, n.dir.Close())...)
}
