// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"slices"
	"time"

	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/gossip"
)

// freshAnswer is how old an answer may be of a member that is there.
const freshAnswer = 5 * time.Second

// sight is a node's knowledge at a moment of itself and, while it leads, of the other
// members. Conditions are judged by it alone.
type sight struct {
	node, version string
	leads         bool

	// leader is "" while none is known. missed are the voters that the node does not
	// find then, join the addresses of its start line at which none was before.
	leader       string
	missed, join []string
	// voters there are, and wanted there should be. plans says what the leader is about
	// to do about that.
	voters, wanted int
	plans          []string
	members        []member
	// upgrade is nil unless the node leads.
	upgrade *upgrade
	// strangers are the members that refuse the secret of this node.
	strangers []string
	// secretIgnored says why the node does not use what its secret file holds.
	secretIgnored string

	disk     consensus.Disk
	logBytes int64
	// mark is how much of space must stay free.
	space       space
	mark        uint64
	storageFull bool
	// held has the reason for refusing writes while replicas differ.
	held  error
	scrub scrub.Stats
	// certificate is that for clients, zero if there is none.
	certificate condition.Lifetime
	// tokens are those that end and have no successor, and now is the cluster's clock. Only a leader has them.
	tokens []condition.Token
	now    time.Time
	// webhookFailure says why the webhook does not take the leader's signals.
	webhookFailure string
	// timeAhead is how far now is ahead of the leader's own clock.
	timeAhead time.Duration
	// unencrypted bytes, of sealable, are not under the newest encryption key.
	unencrypted, sealable int64
	// backupOverdue says what is wrong if the newest archive is too old.
	backupOverdue string
	// backupAhead says which archives have dates in the future.
	backupAhead string
	// unpurged says why archives still have agents that were purged.
	unpurged    string
	clientsFull bool
	mostClients int
}

// member is another member, as its leader knows it.
type member struct {
	membership.Server
	// answers says that it has answered this leader of late, with last.
	answers  bool
	last     membership.Follower
	liveness policy.Liveness
	// version is that of its program, if gossip has told it.
	version      string
	versionKnown bool
}

// see returns what the node knows now.
func (n *Node) see() *sight {
	s := &sight{
		node: n.id, version: n.cfg.Version, leads: n.Leads(), leader: n.replica.Leader(),
		voters: len(n.replica.voters()), wanted: n.cfg.Voters,
		disk: get(n.replica, (*consensus.Replica).Disk), logBytes: get(n.replica, (*consensus.Replica).Stats).LogBytes,
		storageFull: n.storageFull.Load(), held: n.digests.Held(), scrub: n.scrubber.Stats(),
		backupAhead:   n.backups.Status().Ahead,
		backupOverdue: n.backups.Overdue(), unpurged: n.backups.Status().Unpurged, clientsFull: n.connections.full(), mostClients: n.connections.most,
	}
	if last, known := n.lastSpace.Load().(space); known {
		s.space, s.mark = last, n.disks.mark(last.total)
	}
	s.strangers, s.secretIgnored = n.strangers(), n.secret.whyIgnored()
	s.unencrypted, s.sealable = n.encryption.rest()
	if n.certificate != nil {
		s.certificate = n.certificate.lifetime()
	}
	if s.leader == "" {
		s.missed, s.join = n.missedVoters()
	}
	if s.leads {
		s.plans, s.members, s.upgrade = n.controller.Notes(), n.others(), n.upgrade()
		s.tokens, s.now, s.webhookFailure = n.guard.Ending(), n.now(), n.webhook.Failure()
		s.timeAhead = s.now.Sub(n.cfg.Tuning.Wall.Now())
	}
	return s
}

// missedVoters returns the voters that a node without a leader does not find, with the
// addresses where they were last, and the addresses of its start line at which none was.
func (n *Node) missedVoters() (missed, join []string) {
	join = slices.Clone(n.roster.join)
	for _, id := range n.replica.voters() {
		addr, known := n.book.Resolve(id)
		join = slices.DeleteFunc(join, func(a string) bool { return a == addr || a == n.peerAddr })
		if id == n.id || n.liveness(id) == policy.Alive || n.roster.hears(id) {
			continue
		}
		if known {
			id += " (last at " + addr + ")"
		}
		missed = append(missed, id)
	}
	return missed, join
}

// others returns the other members as this node, which leads, knows them.
func (n *Node) others() []member {
	var others []member
	gossiped := n.members()
	for _, server := range n.replica.Configuration().Servers {
		if server.ID == n.id {
			continue
		}
		last, told := n.tracker.Follower(server.ID)
		g := gossiped[server.ID]
		others = append(others, member{
			Server: server, answers: told && time.Since(last.Contact) < freshAnswer, last: last, liveness: n.liveness(server.ID),
			version: g.Meta.Version, versionKnown: g.Liveness == gossip.Alive && g.MetaKnown,
		})
	}
	return others
}
