// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	hawser "github.com/hawserdb/hawser"
)

// Standing is how a replica stands to the leadership, at one moment.
type Standing struct {
	Term uint64
	// Leader is the known leader, perhaps this replica; "" for none.
	Leader string
	// Leads and Candidate are raft's role; a follower has neither.
	Leads, Candidate bool
	// Contact is the time of the last message of a leader; zero for none.
	Contact time.Time
}

// Standing returns how the replica stands to the leadership. Term, leader and
// role belong together; the rest is read after them.
func (r *Replica) Standing() Standing {
	instance := r.raft.Load()
	var s Standing
	for {
		s.Term, s.Leader = instance.CurrentTerm(), r.Leader()
		s.Leads, s.Candidate = r.isLeading(), instance.State() == raft.Candidate
		if instance.CurrentTerm() == s.Term {
			break
		}
	}
	s.Contact = instance.LastContact()
	return s
}

// LastEntry returns the last entry in the log or the snapshot as an election
// compares it, zeros for an empty log and when it was removed meanwhile.
func (r *Replica) LastEntry() (term, index uint64) {
	applied, appliedTerm := r.cfg.Machine.Applied()
	_, last := r.logs.bounds()
	if last <= applied {
		return appliedTerm, applied
	}
	var entry raft.Log
	if r.logs.get(last, &entry) != nil {
		return 0, 0
	}
	return entry.Term, last
}

// campaignTimeout bounds how long raft has to take up a Campaign: what waits for
// longer than that would come after another election.
const campaignTimeout = 100 * time.Millisecond

// Campaign makes this replica stand for election at once, without asking first
// whether others would vote for it, if it follows in term. nil means that raft
// took it up, not that it won.
//
// It is for a leader that is known to be gone: against one that lives it
// succeeds as well. Raft's rules of voting hold, so that it costs an election at
// most. Errors match hawser.ErrRefused if the replica is not a voter of the
// latest configuration or does not follow in that term, and
// hawser.ErrUnavailable if raft is busy or stopped.
func (r *Replica) Campaign(ctx context.Context, term uint64) error {
	const op = "stand for election"
	self, member := r.member(r.cfg.ID)
	switch standing := r.Standing(); {
	case r.failStop.Err() != nil:
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: op, Key: r.cfg.ID, Msg: "this node stopped"}
	case !member || !self.Voter:
		return r.refuse(op, r.cfg.ID, "it is not a voter")
	case standing.Term != term || standing.Leads || standing.Candidate:
		return r.refuse(op, r.cfg.ID, fmt.Sprintf("it does not follow in term %d any more", term))
	}
	if err := r.sendToSelf(ctx, r.timeoutNow()); err != nil {
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: op, Key: r.cfg.ID, Err: err}
	}
	return nil
}

// timeoutNow is the request to stand for election at once. Raft ignores one
// without a version, and takes it from anybody.
func (r *Replica) timeoutNow() *raft.TimeoutNowRequest {
	return &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(r.cfg.ID), Addr: []byte(r.cfg.ID),
	}}
}

func (r *Replica) sendToSelf(ctx context.Context, request *raft.TimeoutNowRequest) error {
	ctx, cancel := context.WithTimeout(ctx, campaignTimeout)
	defer cancel()
	return r.trans.local(ctx, request)
}
