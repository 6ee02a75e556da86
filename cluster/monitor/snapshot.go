// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/cluster/scrub"
)

// Snapshot is a node's view of itself at one moment and, if the node leads, of the other members.
// The rules for conditions read nothing else about the node.
type Snapshot struct {
	// Node is the node's ID, and Version is the version of its program.
	Node, Version  string
	Leads, IsVoter bool
	Placement      policy.Placement
	// Leader is "" if no leader is known. In that case Missed lists the voters that the node cannot
	// find, and Join lists the --join addresses that belong to no known voter.
	Leader       string
	Missed, Join []string
	// Rejoining is true if the node has just started, and other members report a leader that has not
	// contacted the node yet.
	Rejoining bool
	// Waiting lists the nodes that have recently asked to join and are not members.
	Waiting []string
	// Voters is the current number of voters, and Wanted is the target. Plans describes what the
	// leader is about to do about the difference.
	Voters, Wanted int
	Plans          []string
	// Members and Upgrade are nil unless the node leads.
	Members []Member
	Upgrade *Upgrade

	// SecretRefusedBy lists the members that reject this node's cluster secret.
	SecretRefusedBy []string
	// SecretIgnored is the reason why the node does not use the content of its secret file, or "".
	SecretIgnored string

	Disk     consensus.Disk
	LogBytes int64
	// FreeBytes is the free disk space, and MinFreeBytes is the amount that must stay free. Both
	// are 0 if the disk has not been checked yet.
	FreeBytes, MinFreeBytes uint64
	StorageFull             bool
	// TotalBytes is the size of the disk. StoreBytes and LogFileBytes are the space that the store and the
	// log take. They are set only while the free space is below MinFreeBytes.
	TotalBytes, StoreBytes, LogFileBytes uint64

	// Paused is the time of the last minute in which the process did not run, and LongestPause is the
	// longest of those pauses.
	Paused, LongestPause time.Duration
	// Oversized is the result of [scrub.Gate.Oversized]. If it is not empty, Memory is the node's memory,
	// and NeededMemory is the memory with which the node could rebuild all those versions.
	Oversized            []scrub.MemoryError
	Memory, NeededMemory int64

	// Diverged is the reason for refusing writes while replicas differ, or nil.
	Diverged error
	Scrub    scrub.Stats

	// Certificate is the validity period of the certificate for clients. It is zero without TLS.
	Certificate condition.Lifetime
	// Tokens lists the expiring access tokens that have no replacement, and Now is the cluster's
	// time. Both are set only on the leader.
	Tokens []condition.Token
	Now    time.Time
	// WebhookFailure is the reason why the leader cannot post alerts to the webhook, or "".
	WebhookFailure string
	// Cleanup holds, by task of the leader's janitor, the age of the task's unfinished round.
	Cleanup map[string]time.Duration
	// Limits is the result of [Limits.Uses].
	Limits []LimitUse
	// NodeLimits holds the use of this node's own limits.
	NodeLimits []LimitUse
	// PartlyUndone is the result of [Undone.Found].
	PartlyUndone []hawser.TxnID
	// TimeAhead is how far Now is ahead of the leader's wall clock.
	TimeAhead time.Duration
	// UnencryptedBytes is the number of bytes that are not yet encrypted with the newest key.
	// EncryptableBytes is the total number of bytes to encrypt.
	UnencryptedBytes, EncryptableBytes int64
	// BackupOverdue describes the problem if the newest archive is too old.
	BackupOverdue string
	// BackupAhead describes the archives that are dated in the future.
	BackupAhead string
	// BackupForked describes the histories in the backup location if there are several.
	BackupForked string
	// BackupWrongKey describes the problem if the node lacks the key of the backup location.
	BackupWrongKey string
	// BackupTooSmall describes a backup directory that cannot hold its schedule.
	BackupTooSmall string
	// Unpurged explains why archives still contain purged agents.
	Unpurged string
	// Unexpired explains why expired backups are not removed.
	Unexpired string

	// ClientsFull is true if the client port has reached its limit of MaxClients connections.
	ClientsFull bool
	MaxClients  int
	// GossipSilence is the time for which the node has received no gossip packet.
	GossipSilence time.Duration
}

// Member is the leader's view of another member.
type Member struct {
	membership.Server
	// Responsive is true if the member has recently answered this leader. Last is its latest answer.
	Responsive bool
	Last       membership.Follower
	Liveness   policy.Liveness
	// Version is the version of the member's program. VersionKnown is true if gossip has reported it.
	Version      string
	VersionKnown bool
	// PacketSilence is the age of the member's last gossip packet. It is 0 while the member answers pings.
	PacketSilence time.Duration
}
