// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	clusteraudit "github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/monitor"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
)

// minReportedGap is how long a cluster must have been without a leader for people to hear of it.
const minReportedGap = 100 * time.Millisecond

var errNoHistory = errors.New("the cluster has no history yet, as far as this node knows")

// startAudit starts what notes refused calls and reads of this node, and what it has seen happen.
func (n *Node) startAudit() *clusteraudit.Gatherer {
	g := clusteraudit.Start(clusteraudit.Config{
		Node: n.id, Logger: n.componentLog("audit"),
		Send: func(ctx context.Context, r *audit.Record) error {
			switch {
			case n.machine.Info().Level >= table.Level2:
			case len(r.Facts) > 0: // they wait: a node starts before it knows its cluster's level
				return errNoHistory
			default:
				return nil // there is no trail yet
			}
			if err := n.checkJoined(); err != nil {
				return err
			}
			return n.sendAuditRecord(ctx, r)
		},
		Settings: n.auditSettings,
	})
	g.Tell(audit.Fact{Kind: hawser.MomentNodeStarted, Node: n.id, Name: n.cfg.Version, Since: n.started.UnixNano()})
	n.board.Told = func(c condition.Condition, ended bool) { g.Tell(conditionFact(c, ended)) }
	return g
}

// conditionFact is a condition that began or ended, as the history of the cluster has it.
func conditionFact(c condition.Condition, ended bool) audit.Fact {
	f := audit.Fact{Kind: hawser.MomentConditionBegan, Node: c.Node, Name: c.Name, Reason: c.Text, Since: c.Since.UnixNano()}
	if ended {
		f.Kind, f.Reason = hawser.MomentConditionEnded, ""
	}
	if c.Name != monitor.MemberSilent {
		return f
	}
	f.Name, f.Reason = "", ""
	if f.Kind = hawser.MomentNodeSilent; ended {
		f.Kind = hawser.MomentNodeBack
	}
	return f
}

// configuredMembers are the nodes of the newest configuration.
func (n *Node) configuredMembers() (members []audit.Member) {
	for _, s := range n.replica.Configuration().Servers {
		members = append(members, audit.Member{Node: s.ID, Voter: s.Voter})
	}
	return members
}

// electionReason says why this node has stood for election, unless raft has decided that alone, and for
// how long nobody led, as far as this node knows.
func (n *Node) electionReason() string {
	var known []string
	if n.hasJoined() { // before that there is no detector
		if stood := n.detector.Stood(); stood != "" {
			known = append(known, stood)
		}
	}
	heard := fromRaft(n.replica, (*consensus.Replica).Standing).Contact // or when this node itself ceased to lead
	if gap := time.Since(heard); !heard.IsZero() && gap >= minReportedGap {
		known = append(known, fmt.Sprintf("nobody led for %v", gap.Round(minReportedGap)))
	}
	return strings.Join(known, "; ")
}

func (n *Node) auditSettings() (audit.Settings, error) {
	v, err := n.machine.View()
	if err != nil {
		return audit.Settings{}, err
	}
	log, err := audit.Of(v.Snap)
	if err = errors.Join(err, v.Close()); err != nil {
		return audit.Settings{}, err
	}
	return log.Settings(), nil
}

// sendAuditRecord takes notes to the leader.
func (n *Node) sendAuditRecord(ctx context.Context, r *audit.Record) error {
	leader := n.replica.Leader()
	switch leader {
	case "":
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: "audit", Msg: "no leader is known"}
	case n.id:
		res, err := n.proposer.Submit(ctx, r)
		return errors.Join(err, res.Err)
	}
	_, err := peer.Call(ctx, n.port, leader, peerpb.PeerClient.Record, &peerpb.RecordRequest{Record: table.Encode(nil, r)})
	return err
}

// Record implements peerpb.PeerServer.
func (p *peerServer) Record(ctx context.Context, m *peerpb.RecordRequest) (*peerpb.RecordResponse, error) {
	r := &audit.Record{}
	if err := table.Decode(m.GetRecord(), r); err != nil {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: "audit", Err: err}
	}
	res, err := p.node.proposer.Submit(ctx, r)
	return &peerpb.RecordResponse{}, errors.Join(err, res.Err)
}
