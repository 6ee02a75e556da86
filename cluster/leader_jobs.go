// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"slices"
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
	n.janitor = &gc.Janitor{
		Garbage: n.machine.Garbage, Level: func() uint32 { return n.upgrade().Due() }, Pacer: &n.machine.Disk().Pacer, Reserve: n.reserveRebuild,
		Full: n.storageFull.Load, Spare: func() int64 { return n.disks.majoritySpare(n.replica.voters()) },
	}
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

// reserveRebuild is [scrub.Gate.Reserve] for the latest state.
func (n *Node) reserveRebuild(ctx context.Context, id hawser.AgentID, numbers ...uint64) (release func(), err error) {
	view, err := n.machine.View()
	if err != nil {
		return nil, err
	}
	defer func() { _ = view.Close() }() // the reads report any failure of the store
	return n.gate.Reserve(ctx, view, id, numbers...)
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
		to, reason := n.transferTarget(ctx, since)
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

// transferTarget is [policy.TransferTarget] for this node, which has led since the given time.
func (n *Node) transferTarget(ctx context.Context, since time.Time) (to, reason string) {
	stats := n.leaderStats(time.Since(since))
	to, reason = policy.TransferTarget(stats)
	if to == "" || !stats.HasSlowDisk() {
		return to, reason
	}
	// The statistics may be outdated, and a voter with a stalled disk cannot replace one that has just died.
	// So only the voters that write now count.
	working, _ := n.probeDisks(ctx, slices.DeleteFunc(n.replica.voters(), func(id string) bool { return id == n.id }))
	stats.Others = slices.DeleteFunc(stats.Others, func(s policy.Successor) bool { return !slices.Contains(working, s.ID) })
	return policy.TransferTarget(stats)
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
