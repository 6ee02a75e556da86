// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import "fmt"

// MomentKind is the type of an entry in a cluster's history. Values are stored and sent over the
// network: append only.
type MomentKind uint8

const (
	// MomentLeaderElected means that a node became the leader.
	MomentLeaderElected MomentKind = iota + 1
	// MomentNodeStarted means that a node's process started.
	MomentNodeStarted
	// MomentNodeJoined means that a node joined the cluster as a standby.
	MomentNodeJoined
	// MomentNodePromoted means that a standby became a voter.
	MomentNodePromoted
	// MomentNodeRemoved means that a node was removed from the cluster.
	MomentNodeRemoved
	// MomentNodeSilent means that a member stopped responding to the leader.
	MomentNodeSilent
	// MomentNodeBack means that an unresponsive member responded again.
	MomentNodeBack
	// MomentConditionBegan means that a condition, such as "disk-slow", began.
	MomentConditionBegan
	// MomentConditionEnded means that a condition ended.
	MomentConditionEnded
	// MomentLevelRaised means that the feature level was raised, because all nodes support the new
	// level.
	MomentLevelRaised
	// MomentArchiveRestored means that the cluster's state was restored from an archive.
	MomentArchiveRestored
	// MomentClaimLost means that an instance lost an agent without releasing it.
	MomentClaimLost
	// MomentTakenOver means that an instance claimed an agent after its previous owner lost it.
	MomentTakenOver
	// MomentWriteRefused means that a write was rejected because the writer did not own the agent.
	MomentWriteRefused
	// MomentUnhealthy means that an owner became unhealthy.
	MomentUnhealthy
	// MomentHealthy means that an unhealthy owner recovered.
	MomentHealthy
	// MomentDecision records a decision by an agent's supervisor, such as a restart or a
	// quarantine.
	MomentDecision
	// MomentStateBad means that a version is corrupt, or that the agent's program cannot use it.
	MomentStateBad
	// MomentNodeDemoted means that a voter became a standby.
	MomentNodeDemoted
)

var momentNames = [...]string{
	MomentLeaderElected: "LEADER_ELECTED", MomentNodeStarted: "NODE_STARTED", MomentNodeJoined: "NODE_JOINED", MomentNodePromoted: "NODE_PROMOTED",
	MomentNodeRemoved: "NODE_REMOVED", MomentNodeSilent: "NODE_SILENT", MomentNodeBack: "NODE_BACK", MomentConditionBegan: "CONDITION_BEGAN",
	MomentConditionEnded: "CONDITION_ENDED", MomentLevelRaised: "LEVEL_RAISED", MomentArchiveRestored: "ARCHIVE_RESTORED", MomentClaimLost: "CLAIM_LOST",
	MomentTakenOver: "TAKEN_OVER", MomentWriteRefused: "WRITE_REFUSED", MomentUnhealthy: "UNHEALTHY", MomentHealthy: "HEALTHY",
	MomentDecision: "DECISION", MomentStateBad: "STATE_BAD", MomentNodeDemoted: "NODE_DEMOTED",
}

// String returns the kind as it appears in JSON, such as "LEADER_ELECTED".
func (k MomentKind) String() string {
	if k > 0 && int(k) < len(momentNames) {
		return momentNames[k]
	}
	return fmt.Sprintf("MOMENT_%d", uint8(k))
}

// IsOfAgent reports whether moments of this kind concern an agent rather than nodes.
func (k MomentKind) IsOfAgent() bool { return k >= MomentClaimLost && k <= MomentStateBad }
