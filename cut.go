// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import "time"

// Cut records the versions of several agents that were current at one revision, so that the agents
// can be rolled back together. Retention does not remove these versions while the cut exists.
type Cut struct {
	// Name follows the same rules as agent names, but a cut and an agent with the same name are
	// unrelated.
	Name AgentID
	// Label is a description that the cut's creator supplied.
	Label string
	// ByPrefix is set if the cut contains the agents under Prefix that had a version when the cut
	// was created.
	ByPrefix bool
	Prefix   string
	// CreatedAt is the cluster time at creation. Revision is the revision at which all the versions
	// were current.
	CreatedAt time.Time
	Revision  Revision
	// Size is the number of agents in the cut.
	Size int
	// Agents is sorted by name. It is empty in a list of cuts.
	Agents []CutAgent
	// RolledBack counts the rollbacks to the cut. Rollbacks holds up to [MaxCutRollbacks] of the
	// most recent ones, oldest first.
	RolledBack uint64
	Rollbacks  []CutRollback
}

// CutAgent is one agent's entry in a cut.
type CutAgent struct {
	Agent AgentID
	// Number is the version that was current when the cut was created.
	Number uint64
	// Problem explains why the version can no longer be restored. It is empty if the version can be
	// restored.
	Problem string
	// OmitsMessages is set if the agent had more pending messages than the cut could keep.
	OmitsMessages bool
}

// CutRollback records one rollback to a cut.
type CutRollback struct {
	Nonce    Nonce
	Revision Revision
	// Time is the cluster time of the rollback.
	Time time.Time
	// Instance is the process that requested the rollback, and Reason is the reason that it gave.
	Instance, Reason string
	// Size is the number of agents that were rolled back. LeftOut is the number that were skipped
	// because they could not be rolled back.
	Size, LeftOut int
}

// RollbackReport describes the result of a rollback to a cut, or of its dry run.
type RollbackReport struct {
	Cut AgentID
	// DryRun is set if nothing was changed.
	DryRun bool
	// Repeated is set if an earlier attempt performed the rollback. The report then lacks the
	// previous owners, the aborted transactions and the numbers of messages.
	Repeated bool
	// Revision is the revision of the rollback, or the revision that a dry run examined. Time is
	// the cluster time at that revision.
	Revision Revision
	Time     time.Time
	// Agents is sorted by name.
	Agents []AgentRollback
	// Problem is set only by a dry run. It explains why the cluster would reject the rollback as a
	// whole. The problems of individual agents are in Agents.
	Problem string
	// Newer lists agents below the cut's prefix that are not in the cut, and so stay as they are. It
	// has at most [MaxCutAgents] entries.
	Newer []AgentID
}

// AgentRollback describes how a rollback affects one agent.
type AgentRollback struct {
	Agent AgentID
	// Number is the version in the cut. Head is the newest version before the rollback.
	Number, Head uint64
	// Made is the new version, which has the same content as version Number. It is 0 in a dry run
	// and for a skipped agent.
	Made uint64
	// Epoch is the agent's epoch after the rollback.
	Epoch uint64
	// Owner is the instance whose claim the rollback ends, if any.
	Owner string
	// Txns holds the ids of the undecided transactions that the rollback aborts.
	Txns []string
	// Problem explains why the agent cannot be rolled back.
	Problem string
	// Returned counts the consumed messages that return to the inbox. Withdrawn counts the messages of
	// the undone work that leave it.
	Returned, Withdrawn uint64
	// Warnings describes the work that the rollback cannot undo.
	Warnings []string
}

// Limits of cuts.
const (
	// MaxCutAgents is the maximum number of agents in a cut. A rollback is a single command, and a
	// command may produce at most 1,000 events.
	MaxCutAgents = 250
	// MaxCuts is the maximum number of cuts in a namespace.
	MaxCuts = 1_000
	// MaxCutRollbacks is the number of rollbacks that a cut remembers. A retry of an older rollback
	// fails with [ErrRequestExpired].
	MaxCutRollbacks = 16
	// MaxCutLabel is the maximum length of a cut's label in bytes.
	MaxCutLabel = 256
	// MaxSaves is the maximum number of agents in one atomic save.
	MaxSaves = 64
	// MaxSavesSize is the maximum total size in bytes of the states in one atomic save, after
	// compression or delta encoding.
	MaxSavesSize = 192 << 10
)
