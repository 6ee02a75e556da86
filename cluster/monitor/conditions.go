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
		Help:    "No majority of the voters has free disk space above the mark: saves are refused.",
		Follows: "Agents cannot save. Reading and deleting work.",
		Do:      "hawser agent list --all-namespaces --sort size --limit 10\nhawser retention set PREFIX --keep-last 100 --dry-run",
		More:    "troubleshooting.md#full-disks",
	}, true, storageFull},
	{condition.Kind{
		Name: "replicas-differ", Critical: true,
		Help:    "Replicas differ and no majority agrees: writes are refused.",
		Follows: "Nothing can be written, and nodes may answer reads differently.",
		Do:      "hawser cluster status\nhawser cluster transfer NODE   # one that you trust",
		More:    "troubleshooting.md#replicas-that-differ",
	}, false, replicasDiffer},
	{condition.Kind{
		Name: "leader-missing", Critical: true, After: 10 * time.Second,
		Help:    "A node knows no leader: it takes no writes, and only stale reads.",
		Follows: "Agents cannot save through this node. If too few voters are left, they cannot save at all.",
		Do:      "hawser cluster members\nsystemctl restart hawser   # on each machine whose node is missing",
		More:    "troubleshooting.md#losing-a-majority",
	}, false, LeaderMissing},
	{condition.Kind{
		Name:    "certificate-ends",
		Help:    "The certificate for clients is in the last sixth of its lifetime and ends within 14 days, or has ended.",
		Follows: "Clients refuse the connection once it has ended.",
		Do:      "openssl x509 -noout -enddate -in CERTIFICATE\nsystemctl reload hawser   # after the files were renewed",
		More:    "operations.md#renew-certificates",
	}, false, certificateEnds},
	{condition.Kind{
		Name: "token-ends",
		Help: "An access token is in the last sixth of its lifetime and ends within 14 days, or has ended within the last day. " +
			"Tokens for less than a day do not count, nor tokens whose identity has a newer one that lasts longer.",
		Follows: "Programs that show the token are refused once it has ended.",
		Do:      "hawser token list\nhawser token create IDENTITY --expires 90d --save-token FILE\nhawser token revoke ID   # if no program needs it",
		More:    "access.md#replace-a-token",
	}, true, tokenEnds},
	{condition.Kind{
		Name: "webhook-fails", After: 10 * time.Second,
		Help:    "The leader cannot post signals to the URL in its --webhook-file.",
		Follows: "People do not hear of questions and of agents that stand still. The leader retries at least once a minute, unless the receiver asks for a longer wait.",
		Do:      "hawser server --config /etc/hawser/hawser.yaml --check   # on its machine; a corrected file needs no restart",
		More:    "alerts.md#webhook",
	}, true, webhookFails},
	{condition.Kind{
		Name:    "clients-full",
		Help:    "A node has as many clients as it may.",
		Follows: "New clients and calls are refused there.",
		Do:      "ss -tn state established '( sport = :7420 )'\nsystemctl edit hawser   # LimitNOFILE=65536",
		More:    "operations.md#clients-and-open-files",
	}, false, clientsFull},
	{condition.Kind{
		Name:    "disk-low",
		Help:    "The free disk space of a node is below the mark.",
		Follows: "Saves are refused when no majority of the voters has enough space.",
		Do:      "df -h /var/lib/hawser\nhawser agent list --all-namespaces --sort size --limit 10",
		More:    "troubleshooting.md#full-disks",
	}, false, diskLow},
	{condition.Kind{
		Name: "disk-slow", After: 10 * time.Second,
		Help:    "The log of a node takes 100 ms for each entry, or 500 ms for one every few seconds.",
		Follows: "Each save waits for this disk while the node leads.",
		Do:      "iostat -x 1 5\nhawser cluster transfer",
		More:    "performance.md",
	}, false, diskSlow},
	{condition.Kind{
		Name:    "data-damaged",
		Help:    "Stored versions of a node do not verify, or had to be repaired since its start.",
		Follows: "The other voters have the right bytes. If it happens again, the disk or the memory fails.",
		Do:      "hawser state verify\njournalctl -k | grep -i error",
		More:    "troubleshooting.md#damaged-bytes",
	}, false, dataDamaged},
	{condition.Kind{
		Name:    "log-long",
		Help:    "The log of a node has more than 2 GiB, kept for a member that is behind.",
		Follows: "The disk fills up.",
		Do:      "hawser cluster members   # the column LAG\nhawser cluster remove NODE   # if it does not come back",
		More:    "operations.md#remove-a-node",
	}, false, logLong},
	{condition.Kind{
		Name:    "backup-old",
		Help:    "The newest archive is too old, or there is none.",
		Follows: "What was saved since would be lost with the disks of a majority.",
		Do:      "hawser backup list --backup-to PLACE\nhawser backup now --backup-to PLACE\njournalctl -u hawser | grep 'backup failed'   # on each machine",
		More:    "backup.md#when-archives-are-missing",
	}, false, backupOld},
	{condition.Kind{
		Name:    "backup-ahead",
		Help:    "An archive has a date in the future, because a clock is or was wrong.",
		Follows: "The archive sorts as the newest although it is not, and it is kept for too long.",
		Do:      "date -u   # on each machine\nhawser backup list --backup-to PLACE   # if the clocks are right, remove the archives that it marks",
		More:    "backup.md#wrong-clocks",
	}, false, backupAhead},
	{condition.Kind{
		Name:    "purge-behind",
		Help:    "Archives still have agents that were deleted for good.",
		Follows: "A restore from one of these archives brings the agents back.",
		Do:      "journalctl -u hawser | grep 'still has purged agents'   # on each machine\nhawser snapshot purge FILE AGENT   # or remove the archive, if it is damaged",
		More:    "backup.md#when-deleted-data-is-gone",
	}, false, purgeBehind},
	{condition.Kind{
		Name: "encryption-behind", After: 10 * time.Second,
		Help:    "A node has files that are not under its newest encryption key yet.",
		Follows: "Who gets its disk and has the key of before can read them, or needs no key if there was none.",
		Do:      "hawser doctor   # again in some minutes: the node encrypts them by itself",
		More:    "operations.md#encrypt-the-disk",
	}, false, encryptionBehind},
	{condition.Kind{
		Name: MemberSilent, After: 10 * time.Second,
		Help:    "A member does not answer the leader.",
		Follows: "The cluster survives one failure less. After a while a standby takes its place, if there is one.",
		Do:      "systemctl status hawser   # on its machine\njournalctl -u hawser -e",
		More:    "operations.md#replace-a-node",
	}, true, memberSilent},
	{condition.Kind{
		Name: "no-voter-to-spare", After: 10 * time.Second,
		Help:    "So few voters answer that one more failure stops all writes.",
		Follows: "If one more voter fails, agents cannot save.",
		Do:      "hawser cluster members\nsystemctl restart hawser   # on each machine whose node is missing",
		More:    "operations.md#add-a-node",
	}, true, noVoterToSpare},
	{condition.Kind{
		Name: "member-behind", After: time.Minute,
		Help:    "A member is more than 10,000 log entries behind the leader.",
		Follows: "It cannot take over, and the others keep their logs for it.",
		Do:      "hawser cluster members   # the column LAG\niostat -x 1 5   # on its machine",
		More:    "operations.md#add-a-node",
	}, true, memberBehind},
	{condition.Kind{
		Name: "standby-stuck", After: 5 * time.Minute,
		Help:    "Voters are missing, and a standby that is there is not promoted.",
		Follows: "The cluster survives fewer failures than it should.",
		Do:      "hawser cluster status\nhawser cluster promote NODE",
		More:    "operations.md#add-a-node",
	}, true, standbyStuck},
	{condition.Kind{
		Name: "clocks-apart", After: 30 * time.Second,
		Help:    "The clock of a member differs by more than a second from the clocks of most members, or from the leader's if they do not agree.",
		Follows: "If a second clock is wrong, versions get wrong times, and retention removes too much or too little.",
		Do:      "timedatectl status   # on its machine\nsystemctl restart systemd-timesyncd",
		More:    "operations.md#three-nodes-by-hand",
	}, true, clocksApart},
	{condition.Kind{
		Name: "cluster-time-ahead", After: 30 * time.Second,
		Help:    "The cluster's time is more than ten minutes ahead of the clocks of most voters.",
		Follows: "Tokens, versions and deleted agents may have expired early, and new versions and archives get dates in the future.",
		Do:      "date -u   # on each machine\nhawser cluster status   # the line \"cluster time\"\nhawser backup list --backup-to PLACE   # copy the last archive from before the jump to a safe place",
		More:    "troubleshooting.md#wrong-clocks",
	}, true, timeAhead},
	{condition.Kind{
		Name: "gossip-blocked", After: 30 * time.Second,
		Help:    "A member answers the leader, and gossip does not reach it.",
		Follows: "Failures are noticed late.",
		Do:      "hawser cluster members   # the column GOSSIP",
		More:    "operations.md#three-nodes-by-hand",
	}, true, gossipBlocked},
	{condition.Kind{
		Name: "versions-differ", After: time.Hour,
		Help:    "Members have run different versions of the program for an hour.",
		Follows: "New features stay off.",
		Do:      "hawser cluster members   # the column VERSION",
		More:    "operations.md#restart-and-upgrade",
	}, true, versionsDiffer},
	{condition.Kind{
		Name:    "upgrade-held",
		Help:    "All nodes run the new version, and --hold-upgrade keeps the upgrade from becoming final.",
		Follows: "New features stay off, and each node can go back to the earlier version.",
		Do:      "hawser cluster finish-upgrade   # when you trust the new version",
		More:    "operations.md#hold-an-upgrade",
	}, true, upgradeHeld},
	{condition.Kind{
		Name: "secrets-differ", After: 10 * time.Second,
		Help:    "Members refuse each other, because their cluster secrets differ.",
		Follows: "A node without the secret of the majority is cut off.",
		Do:      "sha256sum SECRET-FILE   # on each machine: copy the file of the majority to the others, which need no restart",
		More:    "operations.md#rotate-the-cluster-secret",
	}, false, secretsDiffer},
	{condition.Kind{
		Name: "secret-file-ignored", After: 30 * time.Second,
		Help:    "A node does not use what its cluster secret file holds.",
		Follows: "After its next restart the node is cut off, or does not start.",
		Do:      "journalctl -u hawser | grep 'cluster secret'   # on its machine",
		More:    "operations.md#rotate-the-cluster-secret",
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
			Name: "hawser_condition", Help: "Members that the condition holds of, as this node sees it.",
			ConstLabels: prometheus.Labels{"name": w.Name},
		}, func() float64 { return float64(board.Count(w.Name)) })
	}
	return gauges
}
