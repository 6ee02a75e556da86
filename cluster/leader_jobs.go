// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/cluster/leader/gc"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/cluster/ratelimit"
	"github.com/hawserdb/hawser/internal/async"
)

// startJobs starts the jobs that this node does while it leads.
func (n *Node) startJobs() {
	n.janitor = &gc.Janitor{Garbage: n.machine.Garbage, Level: func() uint32 { return n.upgrade().Due() }, Full: n.storageFull.Load, Pacer: &n.machine.Disk().Pacer}
	n.alerts.Tokens, n.alerts.Pacer, n.webhook.File = n.guard.Ending, &n.machine.Disk().Pacer, n.cfg.WebhookFile
	n.alerts.Waits = n.health
	n.jobs = leader.Start(leader.Config{
		Await: n.proposer.AwaitTerm, Submit: n.proposer.Submit, View: n.machine.View, Now: n.now, Logger: n.log,
	}, leader.Jobs{
		"janitor":  n.janitor.Run,
		"sweeper":  gc.Sweep,
		"handover": n.transferWhenSlow,
		"digest":   n.digests.Propose,
		"trail":    audit.Tidy,
		"members":  audit.TellMembers(n.configuredMembers, func() uint32 { return n.machine.Info().Level }),
		"quota":    ratelimit.Count,
		"health":   n.health.Run,
		"lease":    n.leases.Run,
		"signals":  n.alerts.Run,
		"webhook":  n.webhook.Run,
	})
}

// leaderCheckInterval is the time between two looks of a leader at how it does.
const leaderCheckInterval = 500 * time.Millisecond

// campaignTimeout bounds the question to a voter to stand.
const campaignTimeout = 5 * time.Second

// transferWhenSlow is the [leader.Job] that hands the leadership on when this node leads badly.
func (n *Node) transferWhenSlow(ctx context.Context, t leader.Term) {
	since := time.Now()
	async.Every(ctx, leaderCheckInterval, func() {
		to, reason := policy.HandOver(n.leaderStats(time.Since(since)))
		if to == "" {
			return
		}
		t.Logger.Warn("this node leads badly and hands the leadership on", "to", to, "reason", reason)
		// Raft's own transfer would wait until the other has this node's log.
		if err := n.requestCampaign(ctx, to, t.Number); err != nil && ctx.Err() == nil {
			t.Logger.Warn("the leadership could not be handed on", "to", to, "error", err)
		}
		since = time.Now()
	})
}

// requestCampaign has a voter stand for election against this leader.
func (n *Node) requestCampaign(ctx context.Context, voter string, term uint64) error {
	ctx, cancel := context.WithTimeout(ctx, campaignTimeout)
	defer cancel()
	_, err := peer.Call(ctx, n.port, voter, peerpb.PeerClient.Stand, &peerpb.StandRequest{Term: term})
	return err
}

// Stand implements peerpb.PeerServer.
func (p *peerServer) Stand(ctx context.Context, r *peerpb.StandRequest) (*peerpb.StandResponse, error) {
	caller := peer.CallerID(ctx)
	if p.node.replica.Leader() != caller {
		return nil, &hawser.Error{Code: hawser.CodeRefused, Op: "stand for election", Key: caller, Msg: "only the leader may ask for it"}
	}
	return &peerpb.StandResponse{}, p.node.replica.campaign(ctx, r.GetTerm())
}

// leaderStats is how this leader and the other voters do.
func (n *Node) leaderStats(leading time.Duration) policy.Tenure {
	voters := n.replica.voters()
	t := policy.Tenure{
		Leading: leading, Waiting: n.proposer.Stats().Waiting, Append: fromRaft(n.replica, (*consensus.Replica).AppendTime), Voters: len(voters),
	}
	for _, id := range voters {
		if f, known := n.tracker.Follower(id); known && id != n.id {
			t.Others = append(t.Others, policy.Successor{ID: id, Contact: time.Since(f.Contact), LastIndex: f.LastIndex, Append: f.Append, Alive: n.liveness(id) == policy.Alive})
		}
	}
	return t
}
