// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/failover"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/policy"
)

// newDetector starts to watch the leader.
func (n *Node) newDetector() *failover.Detector {
	return failover.New(failover.Config{
		Self:      n.id,
		Standing:  func() consensus.Standing { return get(n.replica, (*consensus.Replica).Standing) },
		LastEntry: n.replica.lastEntry, Voters: n.replica.voters, Campaign: n.replica.campaign,
		Fetching: func() bool { return n.catchUp.Progress().Source != "" },
		Liveness: n.liveness, Answered: n.answered, Refused: peer.Refused, Ping: n.ping, Ask: n.askSuspicion, Logger: n.part("detect"),
		Dial: func(ctx context.Context, id string) (failover.Line, error) {
			line, err := n.port.DialLine(ctx, id)
			if err != nil {
				return nil, err
			}
			return line, nil
		},
	})
}

// ping asks whether the process of a node answers.
func (n *Node) ping(ctx context.Context, id string) error {
	_, err := ask(ctx, n, id, peerpb.PeerClient.Ping, &peerpb.PingRequest{})
	return err
}

// askSuspicion asks a voter whether it takes the leader of a term for gone.
func (n *Node) askSuspicion(ctx context.Context, voter, leader string, term uint64) (policy.Answer, error) {
	r, err := ask(ctx, n, voter, peerpb.PeerClient.Suspicion, &peerpb.SuspicionRequest{Leader: leader, Term: term})
	if err != nil {
		return policy.Answer{}, err
	}
	return policy.Answer{
		Voter: r.GetNode(), Term: r.GetTerm(), Suspects: r.GetSuspects(), Reason: r.GetReason(),
		Log: policy.Log{Term: r.GetLastTerm(), Index: r.GetLastIndex()}, MayLead: r.GetMayLead(), Stands: r.GetStands(),
	}, nil
}

// Ping implements peerpb.PeerServer.
func (p *peerServer) Ping(context.Context, *peerpb.PingRequest) (*peerpb.PingResponse, error) {
	return &peerpb.PingResponse{Node: p.node.id, BootId: p.node.bootID}, nil
}

// Suspicion implements peerpb.PeerServer.
func (p *peerServer) Suspicion(ctx context.Context, r *peerpb.SuspicionRequest) (*peerpb.SuspicionResponse, error) {
	if err := p.node.checkJoined(); err != nil {
		return nil, err
	}
	caller, _ := peer.RemoteFrom(ctx)
	if !p.node.roster.isMember(caller.NodeID) {
		return nil, &hawser.Error{Code: hawser.CodeRefused, Op: "suspicion", Key: caller.NodeID, Msg: "only members may ask"}
	}
	a := p.node.detector.Answer(r.GetLeader(), r.GetTerm())
	return &peerpb.SuspicionResponse{
		Node: a.Voter, Term: a.Term, Suspects: a.Suspects, Reason: a.Reason,
		LastTerm: a.Log.Term, LastIndex: a.Log.Index, MayLead: a.MayLead, Stands: a.Stands,
	}, nil
}
