// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/digest"
	"github.com/hawserdb/hawser/fsm"
)

// newChecker makes the node's checker of digests, which compares what is applied from now
// on and asks others once it is started.
func (n *Node) newChecker() (*digest.Checker, error) {
	return digest.New(digest.Config{
		Self: n.id, Marks: n.machine.Marks, Peers: digest.RPCClient{Port: n.port, VoterIDs: n.replica.voters}, Halt: n.halt, Logger: n.part("digest"),
	})
}

// sound returns why this node's state is not to be given to another one.
func (n *Node) sound() error {
	if err := n.Err(); err != nil {
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: "give the state", Msg: "this node stops itself", Err: err}
	}
	return n.digests.Doubt()
}

// vet asks the other members whether they have had the state in dir too, which
// was fetched from one of them.
func (n *Node) vet(ctx context.Context, dir string) error {
	marks, err := fsm.ReadMarks(dir, fsm.Options{FS: n.dir.FS(), Keys: n.keys})
	if err != nil || marks.Checked.Index == 0 {
		return err
	}
	if err := n.digests.Vet(ctx, n.roster.others(), marks); err != nil {
		return fmt.Errorf("a fetched state is not taken over: %w", err)
	}
	return nil
}
