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

// startJobs starts the runner of the jobs that this node performs while it leads.
func (n *Node) startJobs() {
	n.janitor = &gc.Janitor{Garbage: n.machine.Garbage, Level: func() uint32 { return n.upgrade().Due() }, Full: n.storageFull.Load, Pacer: &n.machine.Disk().Pacer}
	n.alerts.Tokens, n.alerts.Pacer, n.webhook.File = n.guard.ExpiringTokens, &n.machine.Disk().Pacer, n.cfg.WebhookFile
	n.alerts.Waits = n.health
	n.alerts.HasVoter = n.coordinator.HasWorker
	n.coordinator.Start = n.proposer.Start
	n.jobs = leader.Start(leader.Config{
		Await: n.proposer.AwaitTerm, Submit: n.proposer.Submit, View: n.machine.View, Now: n.now, NextJump: n.testClock.nextJump, Logger: n.log,
	}, leader.Jobs{
		"janitor":  n.janitor.Run,
		"sweeper":  gc.SweepAfter(n.coordinator.Tick),
		"commit":   n.coordinator.Run,
		"streams":  gc.ExpireStreams,
		"txnlog":   gc.TrimTxnLogs,
		"handover": n.transferWhenSlow,
		"digest":   n.digests.Propose,
		"trail":    audit.ExpireEntries,
		"members":  n.replica.history.Run,
		"quota":    ratelimit.Count,
		"limits":   n.limitUse.Run,
		"undone":   n.undone.Run,
		"health":   n.health.Run,
		"lease":    n.leases.Run,
		"dispatch": n.dispatcher.Run,
		"signals":  n.alerts.Run,
		"webhook":  n.webhook.Run,
	})
}

// leaderCheckInterval is the interval at which a leader checks its own performance.
const leaderCheckInterval = 500 * time.Millisecond

// campaignTimeout limits the call that asks a voter to start an election.
const campaignTimeout = 5 * time.Second

// transferWhenSlow is the [leader.Job] that passes the leadership to another voter if this leader
// is slow.
func (n *Node) transferWhenSlow(ctx context.Context, t leader.Term) {
	since := time.Now()
	async.Every(ctx, leaderCheckInterval, func() {
		to, reason := policy.TransferTarget(n.leaderStats(time.Since(since)))
		if to == "" {
			return
		}
		t.Logger.Warn("this leader is slow; transferring leadership", "to", to, "reason", reason)
		// Ask the target to campaign, because Raft's own leadership transfer would wait until the
		// target has this node's whole log.
		if err := n.requestCampaign(ctx, to, t.Number); err != nil && ctx.Err() == nil {
			t.Logger.Warn("failed to transfer leadership", "to", to, "error", err)
		}
		since = time.Now()
	})
}

// requestCampaign asks voter to start an election against this node, the leader of term.
func (n *Node) requestCampaign(ctx context.Context, voter string, term uint64) error {
	ctx, cancel := context.WithTimeout(ctx, campaignTimeout)
	defer cancel()
	_, err := peer.Call(ctx, n.port, voter, peerpb.PeerClient.Stand, &peerpb.StandRequest{Term: term})
	return err
}

// Stand implements peerpb.PeerServer. It starts an election at the request of the current leader.
func (p *peerServer) Stand(ctx context.Context, r *peerpb.StandRequest) (*peerpb.StandResponse, error) {
	caller := peer.CallerID(ctx)
	if p.node.replica.Leader() != caller {
		return nil, &hawser.Error{Code: hawser.CodeRefused, Op: "stand for election", Key: caller, Msg: "only the leader may request an election"}
	}
	return &peerpb.StandResponse{}, p.node.replica.campaign(ctx, r.GetTerm())
}

// leaderStats returns the performance figures of this leader and the other voters. leading is the
// time since this node became leader or last tried a transfer.
func (n *Node) leaderStats(leading time.Duration) policy.LeaderStats {
	voters, commands := n.replica.voters(), n.proposer.Stats()
	t := policy.LeaderStats{
		Leading: leading, Waiting: commands.Waiting, WaitingBytes: commands.WaitingBytes, Pending: commands.Pending,
		Append: fromRaft(n.replica, (*consensus.Replica).AppendTime), Voters: len(voters),
	}
	for _, id := range voters {
		if f, known := n.tracker.Follower(id); known && id != n.id {
			t.Others = append(t.Others, policy.Successor{ID: id, Contact: time.Since(f.Contact), LastIndex: f.LastIndex, Append: f.Append, Alive: n.liveness(id) == policy.Alive})
		}
	}
	return t
}
