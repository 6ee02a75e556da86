// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// copiesDir returns the directory for temporary copies of the state.
func (n *Node) copiesDir() string { return filepath.Join(n.dir.Path(), "send", "copies") }

// lastCopy returns a view of all data on this node: its state plus the log entries that are not
// applied yet. A node learns only from a leader which recent entries are committed. A node that has
// lost the other members may therefore hold acknowledged saves that its state does not show.
func (n *Node) lastCopy(ctx context.Context) (service.LastCopy, error) {
	raft := n.replica.current()
	if raft == nil {
		return service.LastCopy{}, errQuiesced
	}
	applied, _ := n.machine.Applied()
	if last := raft.LastIndex(); last <= applied {
		view, err := n.machine.View()
		return service.LastCopy{View: view, Committed: applied, Last: applied, Close: func() error { return nil }}, err
	}
	files := n.dir.FS()
	if err := files.MkdirAll(n.copiesDir(), 0o700); err != nil {
		return service.LastCopy{}, err
	}
	dir, err := disk.MakeTempDir(files, n.copiesDir(), "")
	if err != nil {
		return service.LastCopy{}, err
	}
	machine, err := n.copyMachine(dir)
	if err != nil {
		return service.LastCopy{}, errors.Join(err, files.RemoveAll(dir))
	}
	remove := func() error { return errors.Join(machine.Discard(), files.RemoveAll(dir)) }
	committed, _ := machine.Applied()
	last, err := raft.ReplayTo(ctx, machine)
	if err != nil {
		return service.LastCopy{}, errors.Join(err, remove())
	}
	view, err := machine.View()
	if err != nil {
		return service.LastCopy{}, errors.Join(err, remove())
	}
	return service.LastCopy{View: view, Committed: committed, Last: last, Close: remove}, nil
}

// copyMachine returns a copy of the node's state machine, stored in dir.
func (n *Node) copyMachine(dir string) (*fsm.Machine, error) {
	checkpoint := filepath.Join(dir, "checkpoint")
	meta, err := n.machine.Checkpoint(checkpoint)
	if err != nil {
		return nil, err
	}
	machine, err := fsm.Open(filepath.Join(dir, "state"), fsm.Options{FS: n.dir.FS(), Logger: n.componentLog("copy"), Keys: n.keys})
	if err != nil {
		return nil, err
	}
	if err := machine.Swap(checkpoint, meta); err != nil {
		return nil, errors.Join(err, machine.Discard())
	}
	return machine, nil
}
