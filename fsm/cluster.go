// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
)

// LeaderStart is the first command of every leader. The cluster's first LeaderStart sets its ID and
// generation.
type LeaderStart struct {
	Term       uint64
	Node       string
	ClusterID  [16]byte
	Generation uint64
	// Reason is the cause of the election, as far as the node knows.
	Reason string
}

// Fields implements [table.Record].
func (l *LeaderStart) Fields(f *table.Fields) {
	f.Uint(&l.Term)
	f.String(&l.Node)
	f.Raw(l.ClusterID[:])
	f.Uint(&l.Generation)
	if f.More(l.Reason != "") {
		f.String(&l.Reason)
		f.Check(l.Reason != "")
	}
}

// Traits implements [Treated].
func (l *LeaderStart) Traits() table.Traits { return table.Traits{DuringImport: true} }

// FieldLevel implements extended.
func (l *LeaderStart) FieldLevel() uint32 {
	if l.Reason != "" {
		return table.Level2
	}
	return 0
}

// RaiseLevel raises the feature level. The leader proposes it once every member supports the level.
type RaiseLevel struct {
	Level uint32
}

// Fields implements [table.Record].
func (l *RaiseLevel) Fields(f *table.Fields) { f.Uint32(&l.Level) }

// Traits implements [Treated].
func (l *RaiseLevel) Traits() table.Traits { return table.Traits{DuringImport: true} }

// Apply records the leader and, the first time, the cluster's identity. Neither is visible to
// users, so the revision does not change.
func (l *LeaderStart) Apply(tx *table.Tx) (table.Result, error) {
	none := [16]byte{}
	switch {
	case l.ClusterID == none:
		return tx.Refuse(table.Invalid("leader start", "it names no cluster"))
	case tx.State.Cluster == none:
		tx.State.Cluster, tx.State.Generation = l.ClusterID, l.Generation
	case tx.State.Cluster != l.ClusterID:
		return tx.Refuse(&hawser.Error{
			Code: hawser.CodeRefused, Op: "leader start", Key: l.Node,
			Msg: fmt.Sprintf("the node is of cluster %x, the data of cluster %x", l.ClusterID, tx.State.Cluster),
		})
	}
	before := tx.State.LeaderNode
	tx.State.LeaderTerm, tx.State.LeaderNode = l.Term, l.Node
	if tx.State.Level < table.Level2 {
		return tx.Result(), nil
	}
	return tx.Result(), audit.Tell(tx, audit.Fact{Kind: hawser.MomentLeaderElected, Node: l.Node, Other: before, Number: l.Term, Reason: l.Reason})
}

// Apply raises the feature level and never lowers it. A level that this binary does not support
// stops the replica.
func (l *RaiseLevel) Apply(tx *table.Tx) (table.Result, error) {
	if l.Level > tx.MaxLevel {
		return table.Result{}, levelError(fmt.Errorf("the cluster goes to feature level %d, this binary knows levels up to %d", l.Level, tx.MaxLevel))
	}
	if l.Level <= tx.State.Level {
		return tx.Result(), nil
	}
	if tx.State.Level = l.Level; l.Level < table.Level2 {
		return tx.Result(), nil
	}
	return tx.Result(), audit.Tell(tx, audit.Fact{Kind: hawser.MomentLevelRaised, Number: uint64(l.Level)})
}
