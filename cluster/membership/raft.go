// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package membership

import (
	"context"
	"slices"
	"time"

	"github.com/hawserdb/hawser/cluster/policy"
)

// Server is one member of a [Configuration].
type Server struct {
	ID    string
	Voter bool
}

// Configuration lists the members of the cluster, as of a log index.
type Configuration struct {
	Index   uint64
	Servers []Server
}

// Find returns the member with the given ID, and whether it exists.
func (c Configuration) Find(id string) (Server, bool) {
	at := slices.IndexFunc(c.Servers, func(s Server) bool { return s.ID == id })
	if at < 0 {
		return Server{}, false
	}
	return c.Servers[at], true
}

// voters returns the number of voters.
func (c Configuration) voters() int {
	n := 0
	for _, s := range c.Servers {
		if s.Voter {
			n++
		}
	}
	return n
}

// Raft is the part of the Raft replica that this package uses. A membership change returns once it
// is committed, or with an error that carries a hawser code. A change that takes prevIndex is
// rejected unless the configuration has that index.
type Raft interface {
	IsLeader() bool
	// Leader returns the leader's ServerID, or "" if it is unknown.
	Leader() string
	Term() uint64
	CommitIndex() uint64
	LastIndex() uint64
	// Configuration returns the latest configuration, whether or not it is committed.
	Configuration() Configuration
	AddStandby(ctx context.Context, id string) error
	Promote(ctx context.Context, id string, prevIndex uint64) error
	Remove(ctx context.Context, id string, prevIndex uint64) error
	Demote(ctx context.Context, id string, prevIndex uint64) error
	// Transfer transfers leadership to id. An empty id selects the most up-to-date voter.
	Transfer(ctx context.Context, id string) error
}

// Follower is a member's last response to the leader's poll.
type Follower struct {
	// Contact is the time of the member's last answer in the leader's own term.
	Contact time.Time
	// Lag is the number of entries by which the member was behind the leader at the time of the
	// poll. It is measured at the member's log or state machine, whichever is further behind.
	Lag uint64
	// Delay is the time since the leader committed the oldest entry that the member had not applied at
	// the time of the poll. It is a lower bound.
	Delay        time.Duration
	AppliedIndex uint64
	LastIndex    uint64
	// Wall is the member's wall clock time in Unix nanoseconds.
	Wall                  int64
	FreeBytes, TotalBytes uint64
	// MinFreeBytes is the member's threshold for low disk space, or nil if the member's version
	// does not report a threshold.
	MinFreeBytes *uint64
	FeatureLevel uint32
	// Hold is the remaining time for which the member asks the leader not to raise the feature
	// level.
	Hold time.Duration
	// Append is the recent append latency of the member's log.
	Append time.Duration
	policy.Placement
}

// Progress reports the replication progress of members. [Tracker] implements it.
type Progress interface {
	// Follower returns a member's last response, and whether the member has responded during this
	// node's current leadership.
	Follower(id string) (Follower, bool)
}

// Gossip returns a node's liveness according to gossip. It is called often and must not block.
type Gossip func(id string) policy.Liveness

// maxContactAge is the max age at which contact counts as recent.
const maxContactAge = 3 * time.Second

// inContact reports whether the leader has had recent contact with id.
func inContact(p Progress, id string) bool {
	f, ok := p.Follower(id)
	return ok && time.Since(f.Contact) <= maxContactAge
}
