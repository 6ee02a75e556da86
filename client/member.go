// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"encoding/hex"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// Role indicates whether a node votes.
type Role uint8

const (
	// RoleVoter is a node that votes.
	RoleVoter Role = iota + 1
	// RoleStandby is a node that replicates the log without voting.
	RoleStandby
)

// String returns "voter" or "standby".
func (r Role) String() string {
	switch r {
	case RoleVoter:
		return "voter"
	case RoleStandby:
		return "standby"
	}
	return fmt.Sprintf("role %d", uint8(r))
}

// Liveness is a node's status as the other nodes observe it. It is only a hint.
type Liveness uint8

const (
	// LivenessAlive means that the node responds.
	LivenessAlive Liveness = iota + 1
	// LivenessSuspect means that the node has not responded recently.
	LivenessSuspect
	// LivenessDead means that the node does not respond.
	LivenessDead
	// LivenessLeft means that the node announced its departure.
	LivenessLeft
)

// String returns the name of the status, such as "alive".
func (l Liveness) String() string {
	switch l {
	case LivenessAlive:
		return "alive"
	case LivenessSuspect:
		return "suspect"
	case LivenessDead:
		return "dead"
	case LivenessLeft:
		return "left"
	}
	return "unknown"
}

// Member is a node of the cluster.
type Member struct {
	// ID has the form "name-xxxxxxxx". It is generated when the node's data directory is created.
	ID       string
	Name     string
	Role     Role
	Leader   bool
	Liveness Liveness
	// The node's addresses, as host:port. Unknown addresses are empty.
	PeerAddress   string
	ClientAddress string
	GossipAddress string
	HTTPAddress   string
	// AppliedIndex is the applied log index that the node last reported.
	AppliedIndex uint64
	FeatureLevel uint32
	FreeBytes    uint64
	// Version is the node's software version.
	Version string
}

// Status describes a node and its view of the cluster.
type Status struct {
	Self    Member
	Members []Member
	// Ready is set if the node knows a leader and has caught up. Otherwise Reason explains why it
	// is not ready.
	Ready  bool
	Reason string
	// ClusterID is 32 hex digits, or empty before the cluster is bootstrapped.
	ClusterID  string
	Generation hawser.Generation
	Revision   hawser.Revision
	// MachineTime is the cluster's clock.
	MachineTime time.Time
	// Leader and LeaderAddress are the leader's id and client address. They are empty if the node
	// knows no leader.
	Leader        string
	LeaderAddress string
	Term          uint64
	CommitIndex   uint64
	AppliedIndex  uint64
	FeatureLevel  uint32
	StartedAt     time.Time
	Agents        uint64
	// Notes describe pending membership changes, or why they are blocked.
	Notes []string
	// Conditions lists the current problems of the cluster and of the reachable nodes. Nodes of
	// older releases report none.
	Conditions []Condition
	// LastIndex and LastTerm identify the last entry of the node's log. Among nodes without a
	// leader, the most up-to-date one has the highest term, and then the highest index. Nodes of
	// older releases report 0.
	LastIndex, LastTerm uint64
	// Leaderless is how long the node has been without a leader, or 0 if it has one.
	Leaderless time.Duration
	// BackupEvery is the interval between scheduled backups, or 0 if they are disabled. BackupKeep
	// is how long backups are retained, or 0 if all are kept. Nodes of older releases report
	// neither.
	BackupEvery, BackupKeep time.Duration
}

// Condition is a current problem of a node or of the cluster.
type Condition struct {
	// Name is a stable identifier, such as "disk-slow".
	Name string
	// Critical is set if the condition causes writes to be rejected.
	Critical bool
	// Node is the id of the affected node, or empty if the condition affects the cluster.
	Node string
	// Text describes the problem and its remedy.
	Text  string
	Since time.Time
}

func conditionFromProto(m *hawserv1.Condition) Condition {
	return Condition{Name: m.GetName(), Critical: m.GetCritical(), Node: m.GetNode(), Text: m.GetText(), Since: m.GetSince().AsTime()}
}

func statusFromProto(m *hawserv1.StatusResponse) Status {
	h := m.GetHeader()
	s := Status{
		Self:          memberFromProto(m.GetSelf()),
		Members:       convert(m.GetMembers(), memberFromProto),
		Ready:         m.GetReady(),
		Reason:        m.GetReason(),
		ClusterID:     hex.EncodeToString(h.GetClusterId()),
		Generation:    hawser.Generation(h.GetGeneration()),
		Revision:      hawser.Revision(h.GetRevision()),
		Leader:        h.GetLeader(),
		LeaderAddress: h.GetLeaderAddress(),
		Term:          h.GetTerm(),
		CommitIndex:   m.GetCommitIndex(),
		AppliedIndex:  m.GetAppliedIndex(),
		FeatureLevel:  m.GetFeatureLevel(),
		Agents:        m.GetAgents(),
		Notes:         m.GetNotes(),
		Conditions:    convert(m.GetConditions(), conditionFromProto),
		LastIndex:     m.GetLastIndex(),
		LastTerm:      m.GetLastTerm(),
		Leaderless:    m.GetLeaderless().AsDuration(),
		BackupEvery:   m.GetBackupEvery().AsDuration(),
		BackupKeep:    m.GetBackupKeep().AsDuration(),
	}
	if t := h.GetMachineTime(); t != nil {
		s.MachineTime = t.AsTime()
	}
	if t := m.GetStartedAt(); t != nil {
		s.StartedAt = t.AsTime()
	}
	return s
}

func memberFromProto(m *hawserv1.Member) Member {
	return Member{
		ID: m.GetId(), Name: m.GetName(),
		Role: Role(m.GetRole()), Leader: m.GetLeader(), Liveness: Liveness(m.GetLiveness()),
		PeerAddress: m.GetPeerAddress(), ClientAddress: m.GetClientAddress(),
		GossipAddress: m.GetGossipAddress(), HTTPAddress: m.GetHttpAddress(),
		AppliedIndex: m.GetAppliedIndex(), FeatureLevel: m.GetFeatureLevel(), FreeBytes: m.GetFreeBytes(),
		Version: m.GetVersion(),
	}
}
