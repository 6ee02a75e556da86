// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/policy"
)

const (
	// slowAppend is how long a log takes for an entry whose disk counts as slow:
	// ten times what a spinning one needs. slowestAppend is the same for the
	// slowest entry of some seconds.
	slowAppend, slowestAppend = 100 * time.Millisecond, 500 * time.Millisecond
	// maxApart is by how much clocks may differ.
	maxApart = time.Second
	// farBehind is by how many entries a member may be behind.
	farBehind = 10_000
)

// lookForConditions tells the board what holds now.
func (n *Node) lookForConditions() { postConditions(n.board, n.see()) }

// postConditions tells a board what holds of what a node sees.
func postConditions(board *condition.Board, s *sight) {
	for _, w := range conditions {
		if w.members && !s.leads {
			board.Forget(w.Kind)
			continue
		}
		board.Tell(w.Kind, w.look(s)...)
	}
}

// tellConditions returns what a board holds, for the status.
func tellConditions(board *condition.Board) []*hawserv1.Condition {
	var all []*hawserv1.Condition
	for _, held := range board.Holds() {
		all = append(all, &hawserv1.Condition{
			Name: held.Name, Critical: held.Critical, Node: held.Node, Text: held.Text, Since: timestamppb.New(held.Since),
		})
	}
	return all
}

func (s *sight) own(format string, args ...any) []condition.Finding {
	return []condition.Finding{{Node: s.node, Text: fmt.Sprintf(format, args...)}}
}

func diskSlow(s *sight) []condition.Finding {
	switch {
	case s.disk.Slowest == 0: // nothing was written of late
		return []condition.Finding{{Node: s.node, Stale: true}}
	case s.disk.Append < slowAppend && s.disk.Slowest < slowestAppend:
		return nil
	}
	return s.own("its disk is slow: the log takes up to %v for an entry, and while this node leads every write waits for that. "+
		"Look at the disk and at what else uses it; \"hawser cluster transfer\" moves the leadership", s.disk.Slowest.Round(time.Millisecond))
}

func diskLow(s *sight) []condition.Finding {
	if s.space.free >= s.mark {
		return nil
	}
	return s.own("its disk has %d MiB free, less than the mark of %d MiB: free some, or add space. "+
		"While no majority of the voters is above the mark, saves are refused", s.space.free>>20, s.mark>>20)
}

func storageFull(s *sight) []condition.Finding {
	if !s.storageFull {
		return nil
	}
	return []condition.Finding{{Text: "storage is full: no majority of the voters is above the mark of free disk space, and saves are refused. Delete agents, or add space"}}
}

func replicasDiffer(s *sight) []condition.Finding {
	if s.held == nil {
		return nil
	}
	return s.own("%v", s.held)
}

func leaderMissing(s *sight) []condition.Finding {
	if s.leader != "" {
		return nil
	}
	if len(s.strangers) > 0 { // they run, so neither a start nor a recovery helps
		return s.own("it knows no leader: it takes no writes, and only stale reads. Its cluster secret is refused by %s", strings.Join(s.strangers, ", "))
	}
	return s.own("%s", withoutLeader(s.voters, s.missed, s.join))
}

// withoutLeader says why a node that misses some voters may know no leader, and what to
// do. join are peer addresses of its start line at which no voter was before.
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

func certificateEnds(s *sight) []condition.Finding {
	ends := s.certificate.Ends
	switch now := time.Now(); {
	case !s.certificate.IsEnding(now):
		return nil
	case now.After(ends):
		return s.own("its certificate for clients has ended on %s, and clients refuse it: renew the files of --tls-cert and --tls-key", ends.UTC().Format(time.DateTime))
	default:
		return s.own("its certificate for clients ends on %s: renew the files of --tls-cert and --tls-key before that", ends.UTC().Format(time.DateTime))
	}
}

// tokenEnds names no identity, because more callers may read conditions than may list tokens.
func tokenEnds(s *sight) []condition.Finding {
	var due []time.Time
	for _, t := range s.tokens {
		if t.IsDue(s.now) {
			due = append(due, t.Ends)
		}
	}
	if len(due) == 0 {
		return nil
	}
	return []condition.Finding{{Text: fmt.Sprintf("access tokens end soon or have just ended: %d, the first on %s. \"hawser token list\" names them",
		len(due), due[0].UTC().Format(time.DateTime))}}
}

func webhookFails(s *sight) []condition.Finding {
	if s.webhookFailure == "" {
		return nil
	}
	return s.own("it cannot post signals to the webhook: %s", s.webhookFailure)
}

func clientsFull(s *sight) []condition.Finding {
	if !s.clientsFull {
		return nil
	}
	return s.own("it has %d clients, as many as it may: idle ones are closed for new ones, and calls are refused when none is idle. "+
		"Close clients that are not needed, or raise the limit of open files (LimitNOFILE)", s.mostClients)
}

func dataDamaged(s *sight) []condition.Finding {
	if s.scrub.Suspects == 0 && s.scrub.Repaired == 0 {
		return nil
	}
	return s.own("%d stored versions do not verify, and %d contents were repaired since its start: look at its disk and its memory, and replace the node if it happens again", s.scrub.Suspects, s.scrub.Repaired)
}

func logLong(s *sight) []condition.Finding {
	if s.logBytes <= alarmLogBytes {
		return nil
	}
	return s.own("its log has %d MiB, kept for a member that is behind: bring that member back, or remove it", s.logBytes>>20)
}

func backupOld(s *sight) []condition.Finding {
	if s.backupOverdue == "" {
		return nil
	}
	return s.own("%s", s.backupOverdue)
}

func backupAhead(s *sight) []condition.Finding {
	if s.backupAhead == "" {
		return nil
	}
	return s.own("%s", s.backupAhead)
}

func purgeBehind(s *sight) []condition.Finding {
	if s.unpurged == "" {
		return nil
	}
	return s.own("%s", s.unpurged)
}

func encryptionBehind(s *sight) []condition.Finding {
	if s.unencrypted == 0 {
		return nil
	}
	return s.own("%d of %d MiB are not under its newest encryption key yet: it works on that. Keep the old key until then, if it leaked", (s.unencrypted+1<<20-1)>>20, (s.sealable+1<<20-1)>>20)
}

// each returns what f says of each other member, "" for nothing.
func (s *sight) each(f func(member) string) (found []condition.Finding) {
	for _, m := range s.members {
		if text := f(m); text != "" {
			found = append(found, condition.Finding{Node: m.ID, Text: text})
		}
	}
	return found
}

func memberSilent(s *sight) []condition.Finding {
	return s.each(func(m member) string {
		if m.answers {
			return ""
		}
		return "does not answer the leader: restart it, look at the network between them, or replace it"
	})
}

func memberBehind(s *sight) []condition.Finding {
	return s.each(func(m member) string {
		if !m.answers || m.last.Lag <= farBehind {
			return ""
		}
		return fmt.Sprintf("is %d log entries behind the leader: look at its disk, its processor and the network to it", m.last.Lag)
	})
}

func gossipBlocked(s *sight) []condition.Finding {
	return s.each(func(m member) string {
		if !m.answers || m.liveness == policy.Alive || m.liveness == policy.Suspect {
			return ""
		}
		return "answers the leader, but gossip does not reach it, so that failures are noticed late: open its gossip port for UDP and TCP"
	})
}

func noVoterToSpare(s *sight) []condition.Finding {
	answer := 1
	for _, m := range s.members {
		if m.Voter && m.answers {
			answer++
		}
	}
	if s.voters == 1 || answer > s.voters/2+1 {
		return nil
	}
	return []condition.Finding{{Text: fmt.Sprintf("%d of %d voters answer: if one more fails, nothing can be written. Bring the others back, or add a node", answer, s.voters)}}
}

func standbyStuck(s *sight) []condition.Finding {
	if s.voters >= s.wanted {
		return nil
	}
	return s.each(func(m member) string {
		if m.Voter || !m.answers {
			return ""
		}
		return fmt.Sprintf("is a standby and is not promoted, though there are %d of %d voters (%s): add another node, or use \"hawser cluster promote\"",
			s.voters, s.wanted, strings.Join(s.plans, "; "))
	})
}

func versionsDiffer(s *sight) []condition.Finding {
	return s.each(func(m member) string {
		if !m.answers || !m.versionKnown || m.version == s.version {
			return ""
		}
		return fmt.Sprintf("runs version %s, and the leader %s: finish the upgrade, new features wait for it", m.version, s.version)
	})
}
