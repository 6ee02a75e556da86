// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// BootstrapInPlace is like [Comparison.Bootstrap], but turns the directory of n into the new data
// directory. The old files move to a quarantined folder in that directory. After a crash, the
// directory either still has its old data, or no node starts from it until [Resume] has run. Call
// Resume before opening n.
func (n *Node) BootstrapInPlace(name string) (Bootstrapped, error) {
	old := n.dir.OldDataPath()
	if err := n.createOldDataDir(old); err != nil {
		return Bootstrapped{}, err
	}
	f, err := n.createSuccessor(filepath.Join(n.dir.Path, datadir.BuildDir), name)
	if err != nil {
		return Bootstrapped{}, err
	}
	f.Dir, f.OldData = n.dir.Path, old
	if err := n.supersede(old, f); err != nil {
		return Bootstrapped{}, err
	}
	if err := n.dir.Replace(n.files); err != nil {
		return Bootstrapped{}, fmt.Errorf("replace the files in %s; fix the cause and run the command again: %w", f.Dir, err)
	}
	return f, chownLike(n.files, f.Dir, f.Dir)
}

// createOldDataDir creates the empty folder old. An interrupted recovery may have left a quarantine
// file there, but any other content is an error.
func (n *Node) createOldDataDir(old string) error {
	if err := n.files.MkdirAll(old, 0o700); err != nil {
		return err
	}
	entries, err := n.files.ReadDir(old)
	if err != nil {
		return err
	}
	if len(entries) > 1 || len(entries) == 1 && entries[0].Name() != consensus.QuarantineFile {
		return fmt.Errorf("%s is not empty; move it out of the data directory", old)
	}
	return n.files.RemoveAll(filepath.Join(old, consensus.QuarantineFile))
}

// Resume completes an interrupted [Node.BootstrapInPlace] of dir. It reports whether dir is the
// result of such a recovery, and no node has started from it yet. That directory must not be
// recovered again, because the clients of the lost cluster follow only its direct successor.
func Resume(files disk.FS, dir string) (f Bootstrapped, isRecovered bool, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return f, false, err
	}
	old, err := datadir.ResumeReplace(files, dir)
	if err != nil || old == "" {
		return f, false, err
	}
	stopped, err := datadir.OpenStopped(files, dir)
	if err != nil {
		return f, false, err
	}
	f = Bootstrapped{Dir: dir, Node: stopped.State.Node, Cluster: stopped.State.ClusterID, Generation: stopped.State.Generation, OldData: old}
	return f, true, errors.Join(chownLike(files, dir, dir), stopped.Close())
}
