// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/hawserdb/hawser/cluster/catchup"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/monitor"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/cluster/propose"
	"github.com/hawserdb/hawser/gossip"
	"github.com/hawserdb/hawser/internal/telemetry/tracing"
)

// maxResponseAge is the maximum age of a member's last answer for the member to count as
// responsive.
const maxResponseAge = 5 * time.Second

// snapshot collects the node state from which package monitor detects conditions, such as a slow
// disk.
func (n *Node) snapshot() *monitor.Snapshot {
	conns, backups := n.connections.Stats(), n.backups.Status()
	s := &monitor.Snapshot{
		Node: n.id, Version: n.cfg.Version, Leads: n.Leads(), Leader: n.replica.Leader(),
		Voters: len(n.replica.voters()), Wanted: n.cfg.Voters,
		IsVoter: slices.Contains(n.replica.voters(), n.id), Placement: n.cfg.placement(),
		Disk: fromRaft(n.replica, (*consensus.Replica).Disk), LogBytes: fromRaft(n.replica, (*consensus.Replica).Stats).LogBytes,
		StorageFull: n.storageFull.Load(), Diverged: n.digests.Held(), Scrub: n.scrubber.Stats(),
		BackupAhead: backups.Ahead, BackupForked: backups.Forked, BackupWrongKey: backups.WrongKey,
		BackupTooSmall: backups.TooSmall,
		BackupOverdue:  n.backups.Overdue(), Unpurged: backups.Unpurged, Unexpired: backups.Unexpired, ClientsFull: conns.Full, MaxClients: conns.Max,
	}
	if last, known := n.lastSpace.Load().(space); known {
		s.FreeBytes, s.MinFreeBytes, s.TotalBytes = last.free, n.disks.minFree(last.total), last.total
	}
	if s.FreeBytes < s.MinFreeBytes {
		store, _ := n.machine.Metrics() // fails only if the node is stopping
		s.StoreBytes, s.LogFileBytes = store.DiskBytes, uint64(fromRaft(n.replica, (*consensus.Replica).LogFileBytes))
	}
	s.Paused, s.LongestPause = n.pauses.Total()
	s.Oversized = n.gate.Oversized()
	if len(s.Oversized) > 0 {
		s.Memory, s.NeededMemory = n.cfg.Resources.Memory, n.cfg.Resources.memoryFor(s.Oversized[0].Needed)
	}
	s.NodeLimits = n.nodeLimits()
	s.SecretRefusedBy, s.SecretIgnored = n.secretRefusedBy(), n.secret.ignoredReason()
	s.UnencryptedBytes, s.EncryptableBytes = n.encryption.pending()
	if n.certificate != nil {
		s.Certificate = n.certificate.lifetime()
	}
	if pool := n.pool.Load(); pool != nil {
		s.GossipSilence = pool.Silence()
	}
	if s.Leader == "" {
		s.Missed, s.Join = n.missingVoters()
		s.Rejoining = n.discovery.isRejoining()
	} else {
		configuration := n.replica.Configuration()
		s.Waiting = slices.DeleteFunc(n.waiting.list(), func(id string) bool { _, isMember := configuration.Find(id); return isMember })
	}
	if s.Leads {
		s.Plans, s.Members, s.Upgrade = n.controller.Notes(), n.followers(), n.upgrade()
		s.Tokens, s.Now, s.WebhookFailure = n.guard.ExpiringTokens(), n.now(), n.webhook.Failure()
		s.Cleanup = n.janitor.Unfinished()
		s.Limits = n.limitUse.Uses()
		s.PartlyUndone = n.undone.Found()
		s.TimeAhead = s.Now.Sub(n.cfg.Tuning.Wall.Now())
	}
	return s
}

// A node checks for pauses every pauseCheckInterval. A node that stays alone saves the CPU time, because it
// has no leader to suspect.
const pauseCheckInterval, alonePauseCheckInterval = 50 * time.Millisecond, time.Second

// measurePauses runs n.pauses until ctx ends.
func (n *Node) measurePauses(ctx context.Context) {
	interval := pauseCheckInterval
	if n.cfg.Tuning.Alone {
		interval = alonePauseCheckInterval
	}
	n.pauses.Run(ctx, interval)
}

// nodeLimits returns the use of this node's limits on connections and streams.
func (n *Node) nodeLimits() []monitor.LimitUse {
	conns := n.connections.Stats()
	watches, maxWatches := n.admission.Watches()
	waits, maxWaits := n.httpLimit.Streams()
	store, _ := n.machine.Metrics() // fails only if the node is stopping
	return []monitor.LimitUse{
		monitor.UseOf("grpc-connections", conns.Open, conns.Max),
		monitor.UseOf("grpc-streams", watches, maxWatches),
		monitor.UseOf("http-streams", waits, maxWaits),
		monitor.UseOf("store-files", int(store.Files), catchup.MaxFiles),
	}
}

// missingVoters returns the voters that a node without a leader cannot find, each with its last
// known address. It also returns the --join addresses that belong to no known voter.
func (n *Node) missingVoters() (missed, join []string) {
	join = slices.Clone(n.discovery.join)
	for _, id := range n.replica.voters() {
		addr, known := n.addressBook.Resolve(id)
		join = slices.DeleteFunc(join, func(a string) bool { return a == addr || a == n.peerAddr })
		if id == n.id || n.liveness(id) == policy.Alive || n.discovery.inContact(id) {
			continue
		}
		if err := n.hosts.Failure(hostName(addr)); err != nil {
			addr += "; DNS fails: " + err.Error()
		}
		if known {
			id += " (last at " + addr + ")"
		}
		missed = append(missed, id)
	}
	return missed, join
}

// followers returns this node's view of the other members. The node must be the leader.
func (n *Node) followers() []monitor.Member {
	var others []monitor.Member
	gossiped := n.gossipMembers()
	for _, server := range n.replica.Configuration().Servers {
		if server.ID == n.id {
			continue
		}
		last, known := n.tracker.Follower(server.ID)
		g := gossiped[server.ID]
		others = append(others, monitor.Member{
			Server: server, Responsive: known && time.Since(last.Contact) < maxResponseAge, Last: last, Liveness: n.liveness(server.ID),
			Version: g.Meta.Version, VersionKnown: g.Liveness == gossip.Alive && g.MetaKnown, PacketSilence: packetSilence(g),
		})
	}
	return others
}

// packetSilence returns [monitor.Member.PacketSilence]. Answered pings count too, because the packets of
// a member behind NAT have another source address.
func packetSilence(g gossip.Member) time.Duration {
	if g.Liveness != gossip.Alive || g.Answered > 0 {
		return 0
	}
	return time.Since(g.Heard)
}

// checkConditions checks for conditions, such as a slow disk, and records the results in n.board.
func (n *Node) checkConditions() { monitor.Evaluate(n.board, n.snapshot()) }

// Conditions returns the conditions that a node checks for, with advice on each.
func Conditions() []condition.Kind { return monitor.Conditions() }

// openTrend opens the recorder that keeps the last 24 hours of data for the console's charts.
func (n *Node) openTrend() *monitor.Recorder {
	return monitor.Open(monitor.Config{FS: n.dir.FS(), Path: filepath.Join(n.dir.Path(), "trend"), Disk: n.diskUse, Logger: n.componentLog("trend")})
}

// recordTrend runs the trend recorder until ctx ends, and then flushes it. A halted node skips the
// flush, so that it does not touch its disk.
func (n *Node) recordTrend(ctx context.Context) {
	n.trend.Run(ctx)
	if n.Err() == nil {
		n.trend.Flush()
	}
}

// diskUse returns the bytes that the state and the log occupy, and the free bytes. 0 means unknown.
func (n *Node) diskUse() (used, free uint64) {
	if m, err := n.machine.Metrics(); err == nil {
		used = m.DiskBytes
	}
	used += uint64(fromRaft(n.replica, (*consensus.Replica).Stats).LogBytes)
	s, _ := n.lastSpace.Load().(space)
	return used, s.free
}

// traceCommand adds the stages of a command to the trace of its call, if the call is traced.
func (n *Node) traceCommand(ctx context.Context, times propose.Times) {
	if n.tracer == nil { // fast path: this runs for every command
		return
	}
	now := time.Now()
	n.tracer.Stages(ctx, now,
		tracing.Stage{Name: "queue", Since: times.Submitted},
		tracing.Stage{Name: "log and commit", Since: times.Proposed},
		tracing.Stage{Name: "apply", Since: now.Add(-time.Duration(n.writes.lastApply.Load()))})
}
