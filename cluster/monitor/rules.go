// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/policy"
)

const (
	// slowAppend is the time per log entry at which a disk counts as slow: ten times what a
	// spinning disk needs. slowestAppend is the corresponding limit for the slowest entry of the
	// last few seconds.
	slowAppend, slowestAppend = 100 * time.Millisecond, 500 * time.Millisecond
	// maxClockSkew is the largest tolerated difference between clocks.
	maxClockSkew = time.Second
	// maxLagEntries is the largest tolerated lag of a member, in log entries.
	maxLagEntries = 10_000
	// maxDelay is the largest tolerated lag of a member in time.
	maxDelay = 30 * time.Second
	// alarmLogBytes is the log size above which an operator should act. It is twice the size that
	// a node retains without a lagging member.
	alarmLogBytes = 2 << 30
)

func (s *Snapshot) finding(format string, args ...any) []condition.Finding {
	return []condition.Finding{{Node: s.Node, Text: fmt.Sprintf(format, args...)}}
}

// findingIf returns a finding with the given text, or none if the text is empty.
func (s *Snapshot) findingIf(text string) []condition.Finding {
	if text == "" {
		return nil
	}
	return s.finding("%s", text)
}

func diskSlow(s *Snapshot) []condition.Finding {
	switch {
	case s.Disk.Slowest == 0: // nothing was written recently
		return []condition.Finding{{Node: s.Node, Stale: true}}
	case s.Disk.Append < slowAppend && s.Disk.Slowest < slowestAppend:
		return nil
	}
	return s.finding("its disk is slow: the log takes up to %v for an entry, and while this node leads every write waits for that. "+
		"Look at the disk and at what else uses it; \"hawser cluster transfer\" moves the leadership", s.Disk.Slowest.Round(time.Millisecond))
}

func diskLow(s *Snapshot) []condition.Finding {
	if s.FreeBytes >= s.MinFreeBytes {
		return nil
	}
	other := s.TotalBytes - min(s.TotalBytes, s.FreeBytes+s.StoreBytes+s.LogFileBytes)
	return s.finding("its disk has %d MiB free, less than the mark of %d MiB. The store takes %d MiB, the Raft log %d MiB, and other files %d MiB: "+
		"free some, or add space. While no majority of the voters is above the mark, saves are refused",
		s.FreeBytes>>20, s.MinFreeBytes>>20, s.StoreBytes>>20, s.LogFileBytes>>20, other>>20)
}

// maxPaused is the time per minute in which a healthy process may not run.
const maxPaused = 5 * time.Second

func nodePaused(s *Snapshot) []condition.Finding {
	if s.Paused < maxPaused {
		return nil
	}
	return s.finding("its process was paused for %v of the last minute, for up to %v at a time: it lacks CPU time or memory. "+
		"Check its CPU quota, the load of its machine, and swapping", s.Paused.Round(100*time.Millisecond), s.LongestPause.Round(time.Millisecond))
}

func memoryLow(s *Snapshot) []condition.Finding {
	if len(s.Oversized) == 0 {
		return nil
	}
	agent := s.Oversized[0].Version.Agent
	others := ""
	if len(s.Oversized) > 1 {
		others = ", and other agents are too large as well"
	}
	return s.finding("it has %d MiB of memory, but needs %d MiB to rebuild agent %q in namespace %q%s: give the node more memory, or keep the state smaller",
		s.Memory>>20, (s.NeededMemory+1<<20-1)>>20, agent.Name, agent.Namespace, others)
}

func storageFull(s *Snapshot) []condition.Finding {
	if !s.StorageFull {
		return nil
	}
	return []condition.Finding{{Text: "storage is full: no majority of the voters is above the mark of free disk space, and saves are refused. Delete agents, or add space"}}
}

func replicasDiffer(s *Snapshot) []condition.Finding {
	if s.Diverged == nil {
		return nil
	}
	return s.finding("%v", s.Diverged)
}

// LeaderMissing is the rule for the condition leader-missing. It explains why a node knows no leader.
func LeaderMissing(s *Snapshot) []condition.Finding {
	if s.Leader != "" || s.Rejoining {
		return nil
	}
	if len(s.SecretRefusedBy) > 0 { // the other members are running but reject this node's secret, so do not advise a restart or a recovery
		return s.finding("it knows no leader: it takes no writes, and only stale reads. Its cluster secret is refused by %s", strings.Join(s.SecretRefusedBy, ", "))
	}
	return s.finding("%s", withoutLeader(s.Voters, s.Missed, s.Join))
}

// withoutLeader explains why a node knows no leader, and what to do. missed lists the voters that
// the node cannot find. join lists the --join addresses that belong to no known voter.
func withoutLeader(voters int, missed, join []string) string {
	const knows = "it knows no leader: it takes no writes, and only stale reads"
	if len(missed) == 0 {
		return fmt.Sprintf("%s. It finds all %d voters: look at the network between them, and at their logs", knows, voters)
	}
	text := fmt.Sprintf("%s. It finds %d of %d voters and misses %s", knows, voters-len(missed), voters, strings.Join(missed, ", "))
	if len(join) > 0 {
		text += "; nor are they at " + strings.Join(join, ", ") + ", which --join names"
	}
	text += ". Start them; if they have moved, restart this node with their new peer addresses in --join"
	if voters-len(missed) <= voters/2 {
		text += ". If their disks are lost, stop this node and go on from its data directory: hawser cluster recover DIR"
	}
	return text
}

func certificateEnds(s *Snapshot) []condition.Finding {
	ends := s.Certificate.Ends
	switch now := time.Now(); {
	case !s.Certificate.IsEnding(now):
		return nil
	case now.After(ends):
		return s.finding("its certificate for clients has ended on %s, and clients refuse it: renew the files of --tls-cert and --tls-key", ends.UTC().Format(time.DateTime))
	default:
		return s.finding("its certificate for clients ends on %s: renew the files of --tls-cert and --tls-key before that", ends.UTC().Format(time.DateTime))
	}
}

// tokenEnds reports expiring tokens. It names no identity, because more callers may read conditions
// than may list tokens.
func tokenEnds(s *Snapshot) []condition.Finding {
	var due []time.Time
	for _, t := range s.Tokens {
		if t.IsDue(s.Now) {
			due = append(due, t.Ends)
		}
	}
	if len(due) == 0 {
		return nil
	}
	return []condition.Finding{{Text: fmt.Sprintf("access tokens end soon or have just ended: %d, the first on %s. \"hawser token list\" names them",
		len(due), due[0].UTC().Format(time.DateTime))}}
}

func webhookFails(s *Snapshot) []condition.Finding {
	if s.WebhookFailure == "" {
		return nil
	}
	return s.finding("it cannot post signals to the webhook: %s", s.WebhookFailure)
}

func clientsFull(s *Snapshot) []condition.Finding {
	if !s.ClientsFull {
		return nil
	}
	return s.finding("it has %d clients, as many as it may: idle ones are closed for new ones, and calls are refused when none is idle. "+
		"Close clients that are not needed, or raise the limit of open files (LimitNOFILE)", s.MaxClients)
}

func dataDamaged(s *Snapshot) []condition.Finding {
	if s.Scrub.Suspects == 0 && s.Scrub.Repaired == 0 {
		return nil
	}
	return s.finding("%d stored versions do not verify, and %d contents were repaired since its start: look at its disk and its memory, and replace the node if it happens again", s.Scrub.Suspects, s.Scrub.Repaired)
}

func logLong(s *Snapshot) []condition.Finding {
	if s.LogBytes <= alarmLogBytes {
		return nil
	}
	return s.finding("its log has %d MiB, kept for a member that is behind: bring that member back, or remove it", s.LogBytes>>20)
}

// maxCleanupRound is the longest tolerated round of a cleanup task. Most rounds are due every minute.
const maxCleanupRound = 15 * time.Minute

func cleanupStalled(s *Snapshot) []condition.Finding {
	var stalled []string
	for _, task := range slices.Sorted(maps.Keys(s.Cleanup)) {
		if age := s.Cleanup[task]; age >= maxCleanupRound {
			stalled = append(stalled, fmt.Sprintf("%s for %v", task, age.Round(time.Minute)))
		}
	}
	if len(stalled) == 0 {
		return nil
	}
	return s.finding("cleanup tasks have not finished a round: %s. Check this node's log, CPU and disk", strings.Join(stalled, ", "))
}

func backupOld(s *Snapshot) []condition.Finding    { return s.findingIf(s.BackupOverdue) }
func backupAhead(s *Snapshot) []condition.Finding  { return s.findingIf(s.BackupAhead) }
func backupForked(s *Snapshot) []condition.Finding { return s.findingIf(s.BackupForked) }
func backupKey(s *Snapshot) []condition.Finding    { return s.findingIf(s.BackupWrongKey) }
func backupSpace(s *Snapshot) []condition.Finding  { return s.findingIf(s.BackupTooSmall) }
func expiryFails(s *Snapshot) []condition.Finding  { return s.findingIf(s.Unexpired) }
func purgeBehind(s *Snapshot) []condition.Finding  { return s.findingIf(s.Unpurged) }

func encryptionBehind(s *Snapshot) []condition.Finding {
	if s.UnencryptedBytes == 0 {
		return nil
	}
	return s.finding("%d of %d MiB are not under its newest encryption key yet: it works on that. Keep the old key until then, if it leaked", (s.UnencryptedBytes+1<<20-1)>>20, (s.EncryptableBytes+1<<20-1)>>20)
}

// eachMember returns a finding for each other member for which f returns a non-empty text.
func (s *Snapshot) eachMember(f func(Member) string) (found []condition.Finding) {
	for _, m := range s.Members {
		if text := f(m); text != "" {
			found = append(found, condition.Finding{Node: m.ID, Text: text})
		}
	}
	return found
}

func memberSilent(s *Snapshot) []condition.Finding {
	return s.eachMember(func(m Member) string {
		if m.Responsive {
			return ""
		}
		text := "does not answer the leader, so the cluster tolerates one failure fewer: restart it, check its network, or replace it"
		if !m.Voter {
			text = "does not answer the leader, but is a standby, so the quorum is unaffected: restart it, or check its network"
		}
		if u := s.Upgrade; u != nil && u.Supported > u.Level {
			text += fmt.Sprintf(". It holds the upgrade to feature level %d; if it no longer exists, run %s", u.Supported, removeCommands(m.ID))
		}
		return text
	})
}

func memberBehind(s *Snapshot) []condition.Finding {
	return s.eachMember(func(m Member) string {
		const advice = "check its disk, its CPU and the network to it"
		switch {
		case !m.Responsive:
			return ""
		case m.Last.Lag > maxLagEntries:
			return fmt.Sprintf("is %d log entries behind the leader: %s", m.Last.Lag, advice)
		case m.Last.Delay > maxDelay:
			return fmt.Sprintf("is %v and %d log entries behind the leader: %s", m.Last.Delay.Round(time.Second), m.Last.Lag, advice)
		}
		return ""
	})
}

// maxGossipSilence is the time within which a leader with members receives a gossip packet. If its
// own port is blocked, its outgoing TCP connections still keep the members alive in gossip.
const maxGossipSilence = 3 * time.Second

func gossipBlocked(s *Snapshot) []condition.Finding {
	return s.eachMember(func(m Member) string {
		isListed := m.Liveness == policy.Alive || m.Liveness == policy.Suspect
		getsPackets := s.GossipSilence < maxGossipSilence && m.PacketSilence < maxGossipSilence
		if !m.Responsive || (isListed && getsPackets) {
			return ""
		}
		return "answers the leader, but gossip does not reach it, so that failures are noticed late: open its gossip port, and the leader's, for UDP and TCP"
	})
}

func noVoterToSpare(s *Snapshot) []condition.Finding {
	answer := 1
	for _, m := range s.Members {
		if m.Voter && m.Responsive {
			answer++
		}
	}
	if s.Voters == 1 || answer > s.Voters/2+1 {
		return nil
	}
	return []condition.Finding{{Text: fmt.Sprintf("%d of %d voters answer: if one more fails, nothing can be written. Bring the others back, or add a node", answer, s.Voters)}}
}

func standbyStuck(s *Snapshot) []condition.Finding {
	if s.Voters >= s.Wanted {
		return nil
	}
	return s.eachMember(func(m Member) string {
		if m.Voter || !m.Responsive || m.Last.NeverVote {
			return ""
		}
		return fmt.Sprintf("is a standby and is not promoted, though there are %d of %d voters (%s): add another node, or use \"hawser cluster promote\"",
			s.Voters, s.Wanted, strings.Join(s.Plans, "; "))
	})
}

func joinStuck(s *Snapshot) (found []condition.Finding) {
	for _, id := range s.Waiting {
		found = append(found, condition.Finding{Node: id, Text: "is running, but has not joined the cluster: its log shows the reason"})
	}
	return found
}

func versionsDiffer(s *Snapshot) []condition.Finding {
	return s.eachMember(func(m Member) string {
		if !m.Responsive || !m.VersionKnown || m.Version == s.Version {
			return ""
		}
		return fmt.Sprintf("runs version %s, and the leader %s: finish the upgrade, new features wait for it", m.Version, s.Version)
	})
}

// secretsDiffer reports the nodes that are cut off because they have a different cluster secret. A
// node that has a leader shares the majority's secret, so it reports the nodes that reject its
// secret.
func secretsDiffer(s *Snapshot) (found []condition.Finding) {
	const text = "its cluster secret differs from that of %s, so they refuse each other: give every node the same --cluster-secret-file. " +
		"Nodes read it within 10 s, without a restart"
	if s.Leader == "" && len(s.SecretRefusedBy) > 0 {
		return s.finding(text, strings.Join(s.SecretRefusedBy, ", "))
	}
	for _, id := range s.SecretRefusedBy {
		found = append(found, condition.Finding{Node: id, Text: fmt.Sprintf(text, s.Node)})
	}
	return found
}

func secretFileIgnored(s *Snapshot) []condition.Finding {
	if s.SecretIgnored == "" {
		return nil
	}
	return s.finding("it does not use its cluster secret file, and would at its next start: %s", s.SecretIgnored)
}

// clocksApart reports the members, including the leader, whose clocks differ from the majority's.
func clocksApart(s *Snapshot) (found []condition.Finding) {
	ahead := map[string]time.Duration{s.Node: 0} // relative to the leader's clock
	for _, m := range s.Members {
		if m.Responsive {
			ahead[m.ID] = time.Unix(0, m.Last.Wall).Sub(m.Last.Contact)
		}
	}
	ids := slices.Sorted(maps.Keys(ahead))
	agreeing := func(with string) []string {
		return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return (ahead[id] - ahead[with]).Abs() > maxClockSkew })
	}
	right := s.Node
	for _, id := range ids {
		if most := agreeing(id); len(most) > len(ids)/2 && len(agreeing(right)) <= len(ids)/2 {
			right = id
		}
	}
	most := agreeing(right)
	for _, id := range ids {
		apart := (ahead[id] - ahead[right]).Round(time.Millisecond)
		switch {
		case slices.Contains(most, id):
		case len(most) > len(ids)/2:
			found = append(found, condition.Finding{Node: id, Text: condition.WrongClock(apart, most)})
		default: // no majority agrees, so the right time is unknown
			found = append(found, condition.Finding{
				Node: id, Text: fmt.Sprintf("has a clock that differs from the leader's by %v: look at the time synchronisation of both", apart),
			})
		}
	}
	return found
}

// maxTimeAhead is the largest tolerated lead of the cluster's time over the voters' clocks.
const maxTimeAhead = 10 * time.Minute

// timeAhead reports that the cluster's time is ahead of the clocks of most voters. This happens
// when a majority of wrong clocks has advanced the cluster's time, which never moves backwards.
func timeAhead(s *Snapshot) []condition.Finding {
	leads := []time.Duration{s.TimeAhead}
	for _, m := range s.Members {
		if m.Voter && m.Responsive {
			leads = append(leads, s.Now.Sub(time.Unix(0, m.Last.Wall)))
		}
	}
	if leads = slices.DeleteFunc(leads, func(d time.Duration) bool { return d <= maxTimeAhead }); len(leads) <= s.Voters/2 {
		return nil
	}
	return []condition.Finding{{Text: fmt.Sprintf("the cluster's time is %v ahead of the clocks of most voters: these clocks were ahead when a leader began, or are behind now",
		slices.Min(leads).Round(time.Minute))}}
}
