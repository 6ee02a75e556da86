// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import (
	"time"

	"github.com/hawserdb/hawser/client"
)

// Status is one node's view of its cluster.
type Status struct {
	Node          string      `json:"node"`
	Ready         bool        `json:"ready"`
	Reason        string      `json:"reason" doc:"why the node is not ready"`
	ReasonCode    string      `json:"reason_code,omitempty" doc:"the reason_code with which the node rejects calls until it has joined a cluster"`
	ClusterID     string      `json:"cluster_id"`
	Generation    Fence       `json:"generation"`
	Revision      uint64      `json:"revision"`
	MachineTime   time.Time   `json:"machine_time" doc:"time on the cluster's clock"`
	Leader        string      `json:"leader" doc:"empty if the node knows of no leader"`
	LeaderAddress string      `json:"leader_address"`
	Term          uint64      `json:"term"`
	CommitIndex   uint64      `json:"commit_index"`
	AppliedIndex  uint64      `json:"applied_index"`
	FeatureLevel  uint32      `json:"feature_level"`
	StartedAt     time.Time   `json:"started_at"`
	Agents        uint64      `json:"agents"`
	Members       []Member    `json:"members"`
	Notes         []string    `json:"notes"`
	Unreported    []string    `json:"unreported" doc:"the members that did not report their conditions to this node"`
	Conditions    []Condition `json:"conditions"`

	RetentionPausedUntil time.Time `json:"retention_paused_until,omitzero" doc:"when retention resumes after a restore; omitted if it is not paused"`

	Responsive    []string `json:"responsive,omitempty" doc:"the leader, and the members that have answered it in the last five seconds; omitted if the leader did not report them"`
	BackupEveryMS int64    `json:"backup_every_ms,omitempty" doc:"the interval between this node's scheduled archives; omitted without a schedule"`
	BackupAgeMS   int64    `json:"backup_age_ms,omitempty" doc:"the age of the newest scheduled archive or increment; omitted if no node knows of one"`
}

// OfStatus returns the JSON form of a node's status. In each condition, it leaves the fields
// Follows, Do and Runbook empty.
func OfStatus(s client.Status) Status {
	return Status{
		Node: s.Self.ID, Ready: s.Ready, Reason: s.Reason, ClusterID: s.ClusterID, Generation: Fence(s.Generation),
		Revision: uint64(s.Revision), MachineTime: s.MachineTime.UTC(), Leader: s.Leader, LeaderAddress: s.LeaderAddress,
		Term: s.Term, CommitIndex: s.CommitIndex, AppliedIndex: s.AppliedIndex, FeatureLevel: s.FeatureLevel,
		StartedAt: s.StartedAt.UTC(), Agents: s.Agents, Members: All(s.Members, OfMember), Notes: append([]string{}, s.Notes...),
		RetentionPausedUntil: s.RetentionPausedUntil, ReasonCode: string(s.ReasonCode), Unreported: append([]string{}, s.Unreported...),
		Responsive: s.Responsive, BackupEveryMS: s.BackupEvery.Milliseconds(), BackupAgeMS: s.BackupAge.Milliseconds(),
		Conditions: All(s.Conditions, func(c client.Condition) Condition {
			return Condition{Name: c.Name, Critical: c.Critical, Node: c.Node, Text: c.Text, Since: c.Since.UTC()}
		}),
	}
}

// Member describes a node of the cluster.
type Member struct {
	ID            string `json:"id"`
	Name          string `json:"name"`
	Role          string `json:"role" enum:"voter,standby"`
	Leader        bool   `json:"leader"`
	Liveness      string `json:"liveness" enum:"alive,suspect,dead,left,unknown"`
	ClientAddress string `json:"client_address"`
	PeerAddress   string `json:"peer_address"`
	GossipAddress string `json:"gossip_address"`
	HTTPAddress   string `json:"http_address"`
	AppliedIndex  uint64 `json:"applied_index"`
	FreeBytes     uint64 `json:"free_bytes"`
	FeatureLevel  uint32 `json:"feature_level"`
	Version       string `json:"version"`
	Zone          string `json:"zone,omitempty" doc:"the node's failure domain"`
	NeverVote     bool   `json:"never_vote,omitempty" doc:"the node always stays a standby"`
}

// OfMember returns the JSON form of a cluster member.
func OfMember(m client.Member) Member {
	return Member{
		ID: m.ID, Name: m.Name, Role: m.Role.String(), Leader: m.Leader, Liveness: m.Liveness.String(),
		ClientAddress: m.ClientAddress, PeerAddress: m.PeerAddress, GossipAddress: m.GossipAddress, HTTPAddress: m.HTTPAddress,
		AppliedIndex: m.AppliedIndex, FreeBytes: m.FreeBytes, FeatureLevel: m.FeatureLevel, Version: m.Version,
		Zone: m.Zone, NeverVote: m.NeverVote,
	}
}

// Condition is a problem of a node or of the cluster.
type Condition struct {
	Name     string    `json:"name"`
	Critical bool      `json:"critical"`
	Node     string    `json:"node" doc:"empty for the whole cluster"`
	Text     string    `json:"text"`
	Since    time.Time `json:"since"`
	Follows  string    `json:"follows,omitempty" doc:"the consequence if no action is taken"`
	Do       []string  `json:"do,omitempty" doc:"suggested commands"`
	Runbook  string    `json:"runbook,omitempty" doc:"link to the runbook"`
}
