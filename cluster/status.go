// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/datadir"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/monitor"
	"github.com/hawserdb/hawser/cluster/service"
	"github.com/hawserdb/hawser/gossip"
)

// status returns this node's view of itself and of the cluster.
func (n *Node) status() *hawserv1.StatusResponse {
	n.checkConditions()
	leader := n.replica.Leader()
	gossiped := n.gossipMembers()
	applied, _ := n.machine.Applied()
	info := n.machine.Info()
	resp := &hawserv1.StatusResponse{
		Ready: n.isReady.Load(), CommitIndex: n.replica.CommitIndex(), AppliedIndex: applied, FeatureLevel: info.Level,
		StartedAt: timestamppb.New(n.started), Agents: info.Agents, Notes: n.statusNotes(),
		Conditions: monitor.StatusConditions(n.board),
	}
	resp.LastTerm, resp.LastIndex = n.replica.lastEntry()
	if leaderless := n.discovery.leaderless(); leaderless > 0 {
		resp.Leaderless = durationpb.New(leaderless)
	}
	n.describeBackups(resp)
	resp.Responsive = n.responsiveMembers()
	if !resp.GetReady() {
		resp.Reason = "this node has not caught up with the leader yet"
		if leader == "" {
			resp.Reason = "no leader is known"
		}
		if below := n.belowFloor(); below != "" && leader != "" {
			resp.Reason = below
		}
		if p := n.catchUp.Progress(); p.Source != "" {
			resp.Reason = p.String()
		}
	}
	for _, s := range n.replica.Configuration().Servers {
		m := n.memberStatus(s, gossiped[s.ID])
		m.Leader = s.ID == leader
		if s.ID == n.id {
			resp.Self = m
		}
		resp.Members = append(resp.Members, m)
	}
	if resp.GetSelf() == nil {
		resp.Self = n.memberStatus(membership.Server{ID: n.id}, gossiped[n.id])
		resp.Self.Role = hawserv1.Role_ROLE_UNSPECIFIED
	}
	return resp
}

// responsiveMembers returns the IDs of this node and of the members that answer it. It returns nil
// unless this node is the leader.
func (n *Node) responsiveMembers() []string {
	if !n.Leads() {
		return nil
	}
	ids := []string{n.id}
	for _, m := range n.followers() {
		if m.Responsive {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func (n *Node) statusNotes() []string {
	notes := append(n.controller.Notes(), n.checkpoints.Notes()...)
	notes = append(notes, n.janitor.Backlog().Notes()...)
	return append(notes, n.detector.Notes()...)
}

func (n *Node) memberStatus(s membership.Server, g gossip.Member) *hawserv1.Member {
	m := &hawserv1.Member{
		Id: s.ID, Name: datadir.NodeName(s.ID), Role: hawserv1.Role_ROLE_STANDBY, GossipAddress: g.GossipAddress,
		PeerAddress: g.Meta.PeerAddress, ClientAddress: g.Meta.ClientAddress, HttpAddress: g.Meta.HTTPAddress,
		AppliedIndex: g.Meta.AppliedIndex, FeatureLevel: g.Meta.FeatureLevel, FreeBytes: g.Meta.FreeBytes, Version: g.Meta.Version,
	}
	placement := n.placementOf(s.ID)
	m.Zone, m.NeverVote = placement.Zone, placement.NeverVote
	if s.Voter {
		m.Role = hawserv1.Role_ROLE_VOTER
	}
	switch g.Liveness {
	case gossip.Alive:
		m.Liveness = hawserv1.Liveness_LIVENESS_ALIVE
	case gossip.Dead:
		m.Liveness = hawserv1.Liveness_LIVENESS_DEAD
	case gossip.Left:
		m.Liveness = hawserv1.Liveness_LIVENESS_LEFT
	}
	if m.GetPeerAddress() == "" {
		m.PeerAddress, _ = n.addressBook.Resolve(s.ID)
	}
	if s.ID == n.id {
		m.AppliedIndex, _ = n.machine.Applied()
	}
	if f, known := n.tracker.Follower(s.ID); known {
		m.AppliedIndex = max(m.GetAppliedIndex(), f.AppliedIndex)
	}
	return m
}

// compact reclaims the space of deleted data in the store, and returns the sizes on disk.
func (n *Node) compact(ctx context.Context) (service.Disk, error) {
	if err := n.machine.Compact(ctx); err != nil {
		return service.Disk{}, err
	}
	m, err := n.machine.Metrics()
	stats := fromRaft(n.replica, (*consensus.Replica).Stats)
	return service.Disk{Engine: int64(m.DiskBytes), Log: stats.LogBytes, LogAppended: stats.AppendedBytes}, err
}
