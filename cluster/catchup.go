// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/catchup"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/halt"
)

// openCatchUp creates both sides of catch-up: the fetcher for this node, and the source of
// checkpoints for other nodes.
func (n *Node) openCatchUp() error {
	source, err := catchup.NewSource(catchup.SourceConfig{
		Dir: filepath.Join(n.dir.Path(), "send", "catchup"), FS: n.dir.FS(), Checkpoint: n.machine.Checkpoint, Keys: n.keys,
		BytesPerSecond: cmp.Or(n.cfg.Tuning.FetchBytesPerSecond, n.cfg.Resources.CatchUpRate), Pacer: &n.machine.Disk().Pacer, Logger: n.componentLog("catchup"),
	})
	if err != nil {
		return &halt.Error{Reason: halt.Directory, Where: n.dir.Path(), Err: err}
	}
	n.checkpoints = &catchup.RPCServer{Source: source, LocalLog: n.localLog, Retain: n.replica.retainLog, CheckState: n.checkStateHealthy}
	// The node installs a checkpoint only from a member whose committed entries do not conflict
	// with the node's own.
	members := catchup.RPCClient{Port: n.port, Others: n.discovery.others, CheckSource: n.discovery.checkRollback}
	n.catchUp = catchup.New(catchup.Config{
		Dir: filepath.Join(n.dir.Path(), "fetch"), FS: n.dir.FS(), Members: members, Reach: n.lastAndApplied, Adopt: n.installCheckpoint,
		Free: func() (uint64, error) { s, err := n.space(); return s.free, err }, Keys: n.keys, Halt: n.halt, Logger: n.componentLog("catchup"),
	})
	return nil
}

func (n *Node) lastAndApplied() (last, applied uint64) {
	applied, _ = n.machine.Applied()
	return max(n.replica.LastIndex(), applied), applied
}

// installCheckpoint verifies a fetched checkpoint, and installs it while Raft is stopped.
func (n *Node) installCheckpoint(ctx context.Context, dir string, meta fsm.Meta) error {
	if err := n.verifyCheckpoint(ctx, dir); err != nil {
		return err
	}
	resume, err := n.replica.Quiesce(context.WithoutCancel(ctx))
	if err != nil {
		return &halt.Error{Reason: halt.Hung, Where: "raft", Err: fmt.Errorf("stop raft to install a checkpoint: %w", err)}
	}
	defer resume()
	return consensus.InstallCheckpoint(n.raftConfig(), dir, meta)
}

// localLog describes this node's log to a member that is catching up.
func (n *Node) localLog() catchup.Log {
	log := catchup.Log{Leads: n.replica.IsLeader()}
	log.First, log.Last = n.replica.logRange()
	log.Applied, _ = n.machine.Applied()
	return log
}

// checkStateHealthy returns an error if this node's state must not be sent to another node.
func (n *Node) checkStateHealthy() error {
	if err := n.Err(); err != nil {
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: "give the state", Msg: "this node is stopping after a fatal error", Err: err}
	}
	return n.digests.Doubt()
}

// verifyCheckpoint compares the digest of the fetched checkpoint in dir with the digests of the
// other members.
func (n *Node) verifyCheckpoint(ctx context.Context, dir string) error {
	marks, err := fsm.ReadMarks(dir, fsm.Options{FS: n.dir.FS(), Keys: n.keys})
	if err != nil || marks.Checked.Index == 0 {
		return err
	}
	if err := n.digests.VerifyCheckpoint(ctx, n.discovery.others(), marks); err != nil {
		return fmt.Errorf("cannot install the fetched state: %w", err)
	}
	return nil
}
