// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
)

// checkpointDir holds the state in a new data directory until the state machine installs it.
const checkpointDir = "recovered"

// Bootstrapped describes the first node of the new cluster.
type Bootstrapped struct {
	Dir, Node  string
	Cluster    datadir.ClusterID
	Generation uint64
	// OldData is the folder with the previous contents of Dir after an in-place recovery.
	OldData string
}

// Bootstrap bootstraps a new cluster that replaces the old cluster. It creates a data directory at
// path for the first node, which gets the given name, and copies all data of the best directory
// into it. path must be empty or not exist. Bootstrap then quarantines the old directories, so that
// no node starts from them, but keeps their data. It may be called only once.
func (c *Comparison) Bootstrap(path, name string) (Bootstrapped, error) {
	f, err := c.Best().createSuccessor(path, name)
	if err != nil {
		return f, err
	}
	var errs []error
	for _, n := range c.Nodes {
		errs = append(errs, n.supersede(n.dir.Path, f))
	}
	return f, errors.Join(errs...)
}

// createSuccessor creates a complete data directory at path, with the data of n.
func (n *Node) createSuccessor(path, name string) (Bootstrapped, error) {
	dir, err := datadir.CreateSuccessor(n.files, path, name, n.dir.State, uint64(n.Machine.Info().Generation))
	if err != nil {
		return Bootstrapped{}, err
	}
	if err := n.fill(dir); err != nil {
		return Bootstrapped{}, errors.Join(fmt.Errorf("create the data directory %s: %w", path, err), dir.Discard())
	}
	if err := chownLike(n.files, dir.Path, n.dir.Path); err != nil {
		return Bootstrapped{}, errors.Join(err, dir.Discard())
	}
	if err := dir.Finish(); err != nil {
		return Bootstrapped{}, err
	}
	f := Bootstrapped{Dir: dir.Path, Node: dir.State.Node, Cluster: dir.State.ClusterID, Generation: dir.State.Generation}
	return f, chownLike(n.files, dir.Path, n.dir.Path) // set the files' owner again, because node.json was just written
}

// fill copies the state of n into a new data directory.
func (n *Node) fill(dir *datadir.Successor) (err error) {
	if err := n.Machine.Succeed(dir.State.ClusterID, dir.State.Generation); err != nil {
		return err
	}
	checkpoint := filepath.Join(dir.Path, checkpointDir)
	meta, err := n.Machine.Checkpoint(checkpoint)
	if err != nil {
		return err
	}
	keys, err := n.keys.CopyTo(dir.Path)
	if err != nil {
		return err
	}
	machine, err := fsm.Open(filepath.Join(dir.Path, "state"), fsm.Options{FS: n.files, Keys: keys})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, machine.Close()) }()
	return consensus.BootstrapFromCheckpoint(consensus.Config{
		ID: dir.State.Node, FS: n.files, Dir: dir.Path, LogStore: consensus.LogStoreOf(n.files, n.dir.Path), Machine: machine, Keys: keys, Logger: slog.New(slog.DiscardHandler),
	}, checkpoint, meta)
}

// supersede quarantines dir, which holds the data of n, because the new cluster f has replaced that
// node's cluster.
func (n *Node) supersede(dir string, f Bootstrapped) error {
	why := Superseded(dir, n.ID, fmt.Sprintf("cluster %s was recovered as cluster %s, starting with node %s", n.Cluster, f.Cluster, f.Node))
	if err := consensus.Quarantine(n.files, dir, why); err != nil {
		return fmt.Errorf("never start a node with %s again: %w", dir, err)
	}
	return chownLike(n.files, filepath.Join(dir, consensus.QuarantineFile), n.dir.Path)
}

// Superseded returns the error for a node whose cluster has continued without it. dir is the node's
// data directory, and how describes what happened.
func Superseded(dir, node, how string) error {
	return &halt.Error{
		Reason: halt.Superseded, Where: dir, Err: fmt.Errorf("%s; node %s must not rejoin with its old data", how, node),
		Hint: fmt.Sprintf("keep this directory until you are sure that no data is missing (%s reads it), and start the node with an empty directory",
			hawser.Suggest("hawser recover archive FILE", nil, "--data-dir", dir).InText()),
	}
}

// diverged reports whether the node stopped because its state diverged from the majority.
func (n *Node) diverged() bool {
	return n.Closed != nil && strings.Contains(n.Closed.Error(), halt.Diverged.String())
}

// isUpToDate reports whether the directory still holds the data that the node had when it last ran.
func (n *Node) isUpToDate() bool {
	closed, ok := errors.AsType[*halt.Error](n.Closed)
	return !ok || closed.Reason == halt.Superseded
}
