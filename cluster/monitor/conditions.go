// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/types/known/timestamppb"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/condition"
)

// rule pairs a condition with the function that checks for it. Only the leader checks conditions
// about members and the cluster. Every node checks the other conditions for itself.
type rule struct {
	condition.Kind
	leaderOnly bool
	check      func(*Snapshot) []condition.Finding
}

// MemberSilent is the name of the condition for a member that does not answer. The cluster's
// history records it with event kinds of its own.
const MemberSilent = "member-silent"

// conditions lists all problems that a node reports without stopping.
var conditions = []rule{
	{condition.Kind{
		Name: "storage-full", Critical: true,
		Help:    "Fewer than a majority of the voters have the minimum free disk space, so saves are refused.",
		Follows: "Agents cannot save. Reads and deletions still work.",
		Do:      "hawser agent list --all-namespaces --sort size --limit 10\nhawser retention set PREFIX --keep-last 100 --dry-run",
		More:    "troubleshooting.md#full-disks",
	}, true, storageFull},
	{condition.Kind{
		Name: "replicas-differ", Critical: true,
		Help:    "Replicas have diverged and no majority agrees, so writes are refused.",
		Follows: "All writes fail, and reads may return different results on different nodes.",
		Do:      "hawser cluster status\nhawser cluster transfer NODE   # a node that you trust",
		More:    "reference/failures.md#replicas-that-differ",
	}, false, replicasDiffer},
	{condition.Kind{
		Name: "leader-missing", Critical: true, After: 10 * time.Second,
		Help:    "A node has no leader, so it rejects writes and serves only stale reads.",
		Follows: "Agents cannot save through this node. If the cluster has lost quorum, they cannot save at all.",
		Do:      "hawser cluster members\nsystemctl restart hawser   # on each machine whose node is missing",
		More:    "recovery.md",
	}, false, LeaderMissing},
	{condition.Kind{
		Name:    "certificate-ends",
		Help:    "The client port's certificate has expired, or is in the last sixth of its lifetime and expires within 14 days.",
		Follows: "Clients refuse to connect after the certificate expires.",
		Do:      "openssl x509 -noout -enddate -in CERTIFICATE\nsystemctl reload hawser   # after you renew the files",
		More:    "keys.md#renew-certificates",
	}, false, certificateEnds},
	{condition.Kind{
		Name: "token-ends",
		Help: "An access token expired within the last day, or is in the last sixth of its lifetime and expires within 14 days. " +
			"A token is ignored if its lifetime is less than a day, or if its identity has a newer token that expires later.",
		Follows: "Programs that use the token are rejected after it expires.",
		Do:      "hawser token list\nhawser token create IDENTITY --expires 90d --save-token FILE\nhawser token revoke ID   # if no program needs it",
		More:    "access.md#replace-a-token",
	}, true, tokenEnds},
	{condition.Kind{
		Name: "webhook-fails", After: 10 * time.Second,
		Help:    "The leader cannot post signals to the URL in its --webhook-file.",
		Follows: "No notifications are sent about questions or stalled agents. The leader retries at least once a minute, unless the receiver asks for a longer wait.",
		Do:      "hawser server --config /etc/hawser/hawser.yaml --check   # on its machine; a corrected file needs no restart",
		More:    "alerts.md#webhook",
	}, true, webhookFails},
	{condition.Kind{
		Name:    "clients-full",
		Help:    "A node has reached its limit on client connections.",
		Follows: "The node refuses new clients and calls.",
		Do:      "ss -tn state established '( sport = :7420 )'\nsystemctl edit hawser   # LimitNOFILE=65536",
		More:    "reference/node.md#clients-and-open-files",
	}, false, clientsFull},
	{condition.Kind{
		Name:    "disk-low",
		Help:    "The free disk space of a node is below the minimum.",
		Follows: "Saves are refused if fewer than a majority of the voters have enough space.",
		Do:      "df -h /var/lib/hawser\nhawser agent list --all-namespaces --sort size --limit 10",
		More:    "troubleshooting.md#full-disks",
	}, false, diskLow},
	{condition.Kind{
		Name: "disk-slow", After: 10 * time.Second,
		Help:    "A node takes 100 ms to write each log entry, or 500 ms to write an entry every few seconds.",
		Follows: "While the node is the leader, every save waits for this disk.",
		Do:      "iostat -x 1 5\nhawser cluster transfer",
		More:    "alerts.md#hawsersavesslow",
	}, false, diskSlow},
	{condition.Kind{
		Name:    "node-paused",
		Help:    "A node's process did not run for 5 s of the last minute, because it lacks CPU time or memory.",
		Follows: "Calls are slow, and the node's disk and network seem slow too. Long pauses cause elections, and can end claims.",
		Do:      "vmstat 1 5   # on its machine; see the columns r, si, so and st\ncat /sys/fs/cgroup/cpu.stat   # in its container; see nr_throttled",
		More:    "deploy.md#machines",
	}, false, nodePaused},
	{condition.Kind{
		Name: "memory-low",
		Help: "A node has too little memory to rebuild the versions of an agent.",
		Follows: "The node checks only the checksums of those versions, so only a restore finds a wrong hash. " +
			"While the node leads, it does not free the bytes of that agent's removed versions if later versions depend on them.",
		Do:   "hawser cluster status   # names the agent and the memory that it needs\nhawser cluster transfer NODE   # a node with more memory",
		More: "reference/limits.md#memory-for-large-states",
	}, false, memoryLow},
	{condition.Kind{
		Name:    "data-damaged",
		Help:    "Stored versions on a node fail verification, or have been repaired since the node started.",
		Follows: "The other voters have intact copies. If this happens again, the node's disk or memory is failing.",
		Do:      "hawser state verify\njournalctl -k | grep -i error",
		More:    "reference/failures.md#data-corruption",
	}, false, dataDamaged},
	{condition.Kind{
		Name:    "log-long",
		Help:    "The log of a node exceeds 2 GiB, because entries are retained for a lagging member.",
		Follows: "The disk fills up.",
		Do:      "hawser cluster members   # see the LAG column\nhawser cluster remove NODE   # if the member will not return",
		More:    "operations.md#remove-a-node",
	}, false, logLong},
	{condition.Kind{
		Name:    "cleanup-stalled",
		Help:    "A cleanup task of the leader, such as retention, has been working or failing for 15 minutes without finishing a round.",
		Follows: "Data stays for longer than intended, and the disks fill up. After a large deletion or a stricter policy, the condition ends once the task has caught up.",
		Do:      "journalctl -u hawser | grep janitor   # on the leader's machine\nhawser cluster transfer   # if its CPU or disk is overloaded",
		More:    "reference/history.md#retention-rules",
	}, true, cleanupStalled},
	{condition.Kind{
		Name: "limit-near",
		Help: "The cluster, a node, a namespace or an agent uses at least 80 % of a limit that fills over time, " +
			"such as connections, streams, sender sessions, tokens, cuts, a quota or the transaction log.",
		Follows: "At the limit, calls that need more are refused, or old entries are dropped early. A node with too many store files cannot be copied to another node.",
		Do:      "hawser cluster status   # names each limit; the runbook links to its remedy",
		More:    "reference/limits.md#limits-that-fill-over-time",
	}, false, limitNear},
	{condition.Kind{
		Name:    PartlyUndone,
		Help:    "A rollback has undone a committed transaction for only some of its participants.",
		Follows: "The participants' states disagree: for example, one agent keeps a payment that the other has got back.",
		Do:      "hawser txn list --undone   # roll back the other participants too, or correct their states\nhawser txn acknowledge TXN --reason TEXT   # after a correction",
		More:    "reference/transaction-log.md#undone-commits",
	}, true, partlyUndone},
	{condition.Kind{
		Name:    "backup-old",
		Help:    "The newest archive is too old, or there is none.",
		Follows: "If a majority of the voters lose their disks, everything saved since the last backup is lost.",
		Do:      "hawser backup list --backup-to PLACE\nhawser backup now --backup-to PLACE\njournalctl -u hawser | grep 'backup failed'   # on each machine",
		More:    "backup.md#when-archives-are-missing",
	}, false, backupOld},
	{condition.Kind{
		Name:    "backup-ahead",
		Help:    "An archive has a date in the future, because a clock is or was wrong.",
		Follows: "The archive wrongly sorts as the newest, and is kept for too long.",
		Do:      "date -u   # on each machine\nhawser backup list --backup-to PLACE   # if the clocks are right, remove the marked archives",
		More:    "reference/backup.md#wrong-clocks",
	}, false, backupAhead},
	{condition.Kind{
		Name:    "backup-forked",
		Help:    "Several clusters write backups of the same data to one location, as after the rehearsal of a restore.",
		Follows: "Restores and drills fail unless they name a cluster.",
		Do:      "hawser backup list --backup-to PLACE   # stop the other cluster, and move its files elsewhere\nhawser backup drill --backup-to PLACE --from-cluster ID",
		More:    "reference/backup.md#one-history",
	}, false, backupForked},
	{condition.Kind{
		Name:    "backup-key",
		Help:    "A node does not have the key of the newest archive.",
		Follows: "The node cannot continue the backups, or writes archives with another key. Without any key, it writes nothing.",
		Do:      "hawser backup list --backup-to PLACE   # shows the key; give it to every node",
		More:    "reference/backup.md#one-key",
	}, false, backupKey},
	{condition.Kind{
		Name:    "backup-expiry",
		Help:    "A node has failed to remove the backups that are older than --backup-keep. It retries once per backup interval.",
		Follows: "The location fills up, and keeps deleted data for longer than intended.",
		Do:      "hawser backup list --backup-to PLACE   # allow the nodes to delete files there",
		More:    "reference/backup.md#when-deleted-data-is-gone",
	}, false, expiryFails},
	{condition.Kind{
		Name:    "backup-space",
		Help:    "The backup directory cannot hold all archives that the schedule keeps.",
		Follows: "When the directory is full, backups fail until old archives expire.",
		Do:      "df -h DIRECTORY   # add space, raise backup-every, or lower backup-keep",
		More:    "backup.md#space",
	}, false, backupSpace},
	{condition.Kind{
		Name:    "purge-behind",
		Help:    "Archives still contain agents that were purged.",
		Follows: "A restore from one of these archives brings the agents back.",
		Do:      "journalctl -u hawser | grep 'still has purged agents'   # on each machine\nhawser snapshot purge FILE AGENT   # or remove the archive, if it is damaged",
		More:    "reference/backup.md#when-deleted-data-is-gone",
	}, false, purgeBehind},
	{condition.Kind{
		Name: "encryption-behind", After: 10 * time.Second,
		Help:    "A node has files that are not yet encrypted with its newest key.",
		Follows: "Anyone with the node's disk and the previous key can read these files. If there was no previous key, the files are unencrypted.",
		Do:      "hawser doctor   # again in a few minutes: the node encrypts the files automatically",
		More:    "keys.md#encrypt-the-disk",
	}, false, encryptionBehind},
	{condition.Kind{
		Name: MemberSilent, After: 10 * time.Second,
		Help:    "A member does not respond to the leader.",
		Follows: "The leader replaces a silent voter if a standby is available. It removes a silent standby after an hour, unless the voters have zones or this leader has seen the standby's --never-vote.",
		Do:      "systemctl status hawser   # on its machine\njournalctl -u hawser -e\nhawser cluster remove NODE   # only if the node no longer exists",
		More:    "operations.md#replace-a-node",
	}, true, memberSilent},
	{condition.Kind{
		Name: "no-voter-to-spare", After: 10 * time.Second,
		Help:    "So few voters respond that one more failure would stop all writes.",
		Follows: "If one more voter fails, agents cannot save.",
		Do:      "hawser cluster members\nsystemctl restart hawser   # on each machine whose node is missing",
		More:    "operations.md#add-a-node",
	}, true, noVoterToSpare},
	{condition.Kind{
		Name: "member-behind", After: time.Minute,
		Help: "A member is more than 10,000 log entries or 30 s behind the leader.",
		Follows: "The member cannot become the leader, and the other members retain log entries for it. " +
			"A member that does not respond raises member-silent instead.",
		Do:   "hawser cluster members   # see the LAG column\niostat -x 1 5   # on its machine",
		More: "operations.md#add-a-node",
	}, true, memberBehind},
	{condition.Kind{
		Name: "standby-stuck", After: 5 * time.Minute,
		Help:    "The cluster has too few voters, but an available standby is not being promoted.",
		Follows: "The cluster tolerates fewer failures than it should.",
		Do:      "hawser cluster status\nhawser cluster promote NODE",
		More:    "operations.md#add-a-node",
	}, true, standbyStuck},
	{condition.Kind{
		Name: "voters-together", After: 2 * time.Minute,
		Help:    "At least half of the voters are in one zone. The doctor also gives this hint if a majority is on one machine.",
		Follows: "If that zone or machine fails, agents cannot save.",
		Do:      "hawser cluster members   # see the ZONE and PEERS columns",
		More:    "zones.md",
	}, true, votersTogether},
	{condition.Kind{
		Name: "never-vote-ignored", After: 10 * time.Second,
		Help:    "A node with --never-vote is a voter. It was one before it got the flag, or a leader of an earlier version has promoted it.",
		Follows: "Saves may wait for that node, and it may become the leader.",
		Do:      "hawser cluster remove NODE   # then start it with an empty data directory",
		More:    "zones.md#keep-a-copy-at-a-distant-site",
	}, false, neverVoteIgnored},
	{condition.Kind{
		Name: "join-stuck", After: 10 * time.Second,
		Help:    "A new node keeps contacting the cluster, but does not become a member.",
		Follows: "The node stores no data and does not vote, so the cluster may tolerate fewer failures than intended.",
		Do:      "journalctl -u hawser -e   # on its machine; compare its --join and --bootstrap-expect with those of the members",
		More:    "operations.md#add-a-node",
	}, false, joinStuck},
	{condition.Kind{
		Name: "clocks-apart", After: 30 * time.Second,
		Help:    "The clock of a member differs by more than a second from the clocks of most members, or from the leader's if they do not agree.",
		Follows: "If another clock is also wrong, versions get wrong timestamps, and retention removes too much or too little.",
		Do:      "timedatectl status   # on its machine\nsystemctl restart systemd-timesyncd",
		More:    "reference/failures.md#wrong-clocks",
	}, true, clocksApart},
	{condition.Kind{
		Name: "cluster-time-ahead", After: 30 * time.Second,
		Help:    "The cluster's time is more than ten minutes ahead of the clocks of most voters.",
		Follows: "Tokens, versions and deleted agents may have expired early, and new versions and archives get dates in the future.",
		Do:      "date -u   # on each machine\nhawser cluster status   # see the line \"cluster time\"\nhawser backup list --backup-to PLACE   # copy the last archive from before the jump to a safe place",
		More:    "reference/failures.md#wrong-clocks",
	}, true, timeAhead},
	{condition.Kind{
		Name: "gossip-blocked", After: 30 * time.Second,
		Help:    "A member responds to the leader, but is unreachable by gossip.",
		Follows: "Failures are detected late. Live members can be listed as dead, so a transfer of the leadership or a removal may be refused.",
		Do:      "hawser cluster members   # see the GOSSIP column",
		More:    "deploy.md#ports",
	}, true, gossipBlocked},
	{condition.Kind{
		Name: "versions-differ", After: time.Hour,
		Help:    "Members have been running different Hawser versions for an hour.",
		Follows: "New features remain disabled.",
		Do:      "hawser cluster members   # see the VERSION column",
		More:    "operations.md#restart-and-upgrade",
	}, true, versionsDiffer},
	{condition.Kind{
		Name:    "upgrade-held",
		Help:    "All nodes run the new version, but --hold-upgrade prevents the upgrade from being finalized.",
		Follows: "New features remain disabled, and each node can still be downgraded to the earlier version.",
		Do:      "hawser cluster finish-upgrade   # when you trust the new version",
		More:    "operations.md#hold-an-upgrade",
	}, true, upgradeHeld},
	{condition.Kind{
		Name: "secrets-differ", After: 10 * time.Second,
		Help:    "Members reject each other because their cluster secrets differ.",
		Follows: "A node that lacks the majority's secret is cut off from the cluster.",
		Do:      "sha256sum SECRET-FILE   # on each machine; copy the majority's file to the other nodes, which need no restart",
		More:    "keys.md#rotate-the-cluster-secret",
	}, false, secretsDiffer},
	{condition.Kind{
		Name: "secret-file-ignored", After: 30 * time.Second,
		Help:    "A node is not using the secret in its cluster secret file.",
		Follows: "After its next restart, the node will be cut off from the cluster or fail to start.",
		Do:      "journalctl -u hawser | grep 'cluster secret'   # on its machine",
		More:    "keys.md#rotate-the-cluster-secret",
	}, false, secretFileIgnored},
}

// Conditions returns the conditions that a node checks for, with advice on each.
func Conditions() []condition.Kind {
	kinds := make([]condition.Kind, len(conditions))
	for i, w := range conditions {
		kinds[i] = w.Kind
	}
	return kinds
}

// Evaluate applies every rule to s and updates board. On a node that does not lead, it clears the
// conditions that only the leader checks.
func Evaluate(board *condition.Board, s *Snapshot) {
	for _, w := range conditions {
		if w.leaderOnly && !s.Leads {
			board.Forget(w.Kind)
			continue
		}
		board.Report(w.Kind, w.check(s)...)
	}
}

// StatusConditions converts the current conditions on board for a status response.
func StatusConditions(board *condition.Board) []*hawserv1.Condition {
	var all []*hawserv1.Condition
	for _, held := range board.Active() {
		all = append(all, &hawserv1.Condition{
			Name: held.Name, Critical: held.Critical, Node: held.Node, Text: held.Text, Since: timestamppb.New(held.Since),
		})
	}
	return all
}

// ConditionMetrics returns one gauge per condition.
func ConditionMetrics(board *condition.Board) []prometheus.Collector {
	gauges := make([]prometheus.Collector, len(conditions))
	for i, w := range conditions {
		gauges[i] = prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "hawser_condition", Help: "Number of members affected by the condition, as seen by this node.",
			ConstLabels: prometheus.Labels{"name": w.Name},
		}, func() float64 { return float64(board.Count(w.Name)) })
	}
	return gauges
}
