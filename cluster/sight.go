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
func (c *core) see() *sight {
	n := c.node
	s := &sight{
		node: n.id, version: n.cfg.Version, leads: c.leads(), leader: c.replica.Leader(),
		voters: len(c.replica.voters()), wanted: n.cfg.Voters,
		disk: get(c.replica, (*consensus.Replica).Disk), logBytes: get(c.replica, (*consensus.Replica).Stats).LogBytes,
		storageFull: c.storageFull.Load(), held: c.digests.Held(), scrub: c.scrubber.Stats(),
		backupAhead:   c.backups.Status().Ahead,
		backupOverdue: c.backups.Overdue(), unpurged: c.backups.Status().Unpurged, clientsFull: n.connections.full(), mostClients: n.connections.most,
	}
	if last, known := n.lastSpace.Load().(space); known {
		s.space, s.mark = last, c.disks.mark(last.total)
	}
	s.strangers, s.secretIgnored = c.strangers(), n.secret.whyIgnored()
	s.unencrypted, s.sealable = n.encryption.rest()
	if n.certificate != nil {
		s.certificate = n.certificate.lifetime()
	}
	if s.leader == "" {
		s.missed, s.join = c.missedVoters()
	}
	if s.leads {
		s.plans, s.members, s.upgrade = c.controller.Notes(), c.others(), c.upgrade()
		s.tokens, s.now, s.webhookFailure = n.guard.Ending(), c.now(), c.webhook.Failure()
		s.timeAhead = s.now.Sub(n.cfg.Tuning.Wall.Now())
	}
	return s
}

// missedVoters returns the voters that a node without a leader does not find, with the
// addresses where they were last, and the addresses of its start line at which none was.
func (c *core) missedVoters() (missed, join []string) {
	join = slices.Clone(c.roster.join)
	for _, id := range c.replica.voters() {
		addr, known := c.node.book.Resolve(id)
		join = slices.DeleteFunc(join, func(a string) bool { return a == addr || a == c.node.peerAddr })
		if id == c.node.id || c.liveness(id) == policy.Alive || c.roster.hears(id) {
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
func (c *core) others() []member {
	var others []member
	gossiped := c.members()
	for _, server := range c.replica.Configuration().Servers {
		if server.ID == c.node.id {
			continue
		}
		last, told := c.tracker.Follower(server.ID)
		g := gossiped[server.ID]
		others = append(others, member{
			Server: server, answers: told && time.Since(last.Contact) < freshAnswer, last: last, liveness: c.liveness(server.ID),
			version: g.Meta.Version, versionKnown: g.Liveness == gossip.Alive && g.MetaKnown,
		})
	}
	return others
}
