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

// Standing is a snapshot of a replica's election state.
type Standing struct {
	Term uint64
	// Leader is the ID of the known leader, which may be this replica, or "" if there is none.
	Leader string
	// Leads and Candidate give the raft role. Both are false on a follower.
	Leads, Candidate bool
	// Contact is when the last message from a leader arrived, or zero if none has.
	Contact time.Time
}

// Standing returns the replica's election state. The term, leader and role are consistent with each
// other. Contact is read afterwards.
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

// LastEntry returns the term and index of the last entry in the log or snapshot, as compared in
// elections. It returns zeros if the log is empty or the entry was removed concurrently.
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

// campaignTimeout limits how long Campaign waits for raft to accept its request. A request that
// waited longer could arrive after another election.
const campaignTimeout = 100 * time.Millisecond

// Campaign makes this replica start an election immediately, without a pre-vote, if it is a
// follower in term. A nil error means that raft accepted the request, not that the replica won.
//
// Call it only when the leader is known to be dead, because it also deposes a live leader. Raft's
// voting rules still apply, so a mistake costs at most one election. The error matches
// hawser.ErrRefused if the replica is not a voter in the latest configuration or not a follower in
// term, and hawser.ErrUnavailable if raft is busy or stopped.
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

// timeoutNow returns a request to start an election immediately. Raft ignores a request without a
// protocol version, and accepts one from any sender.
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
