// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import "time"

// Liveness is the state of a node according to gossip.
type Liveness uint8

// The values of [Liveness]. Unknown means that gossip does not list the node: gossip forgets dead
// nodes after a while, and a restarted leader has never heard of nodes that died before the
// restart.
const (
	Unknown Liveness = iota
	Alive
	Suspect
	Dead
	Left
)

// String returns the name of the state.
func (l Liveness) String() string {
	switch l {
	case Alive:
		return "alive"
	case Suspect:
		return "suspect"
	case Dead:
		return "dead"
	case Left:
		return "left"
	case Unknown:
		return "unknown"
	}
	return "unknown"
}

// Node is one member of the configuration, as the leader sees it.
type Node struct {
	// ID is the Raft ServerID. Name is the part of it that survives a wiped data directory.
	ID, Name string
	Voter    bool
	// Self marks the leader. The leader's contact, lag and gossip fields are ignored.
	Self bool
	// Silent is the time since the leader's last Raft contact with the node. Without any contact,
	// it counts from the start of the leadership or from the node's joining, whichever is later.
	Silent time.Duration
	// CloseFor is how long the node has been continuously caught up, or 0 if it is not caught up.
	CloseFor time.Duration
	// Lag is the number of entries by which the node was behind at its last report.
	Lag    uint64
	Gossip Liveness
}

// Input is the input to [Decide].
type Input struct {
	Nodes []Node
	// Settled is set if the latest configuration is committed.
	Settled bool
	// LeaderFor is how long the node has led continuously.
	LeaderFor time.Duration
	// Wanted is the target number of live voters, at least 1. If the cluster has more voters, it
	// keeps them.
	Wanted int
	// MinVoters is the lower bound on the number of voters after a removal.
	MinVoters int
	// Stabilise is how long a state must last before the leader acts on it.
	Stabilise time.Duration
	// Fresh is the max age at which Raft contact counts as recent. It is well below Stabilise.
	Fresh time.Duration
	// ForgetStandby is how long a standby must be dead before it is removed.
	ForgetStandby time.Duration
}

// Kind is the type of an [Action].
type Kind uint8

// The kinds of action.
const (
	// None means no change for now.
	None Kind = iota
	// Promote turns the standby Action.Node into a voter.
	Promote
	// Remove removes Action.Node from the configuration.
	Remove
	// Demote turns the voter Action.Node into a standby.
	Demote
)

// String returns the name of the kind.
func (k Kind) String() string {
	switch k {
	case Promote:
		return "promote"
	case Remove:
		return "remove"
	case Demote:
		return "demote"
	case None:
		return "none"
	}
	return "none"
}

// Action is the result of [Decide].
type Action struct {
	Kind Kind
	// Node is the ServerID of the affected node. It is empty for None.
	Node string
	// Reason explains the action in one sentence.
	Reason string
	// Notes list the observed problems and why no action is taken on them, in a stable order.
	Notes []string
}
