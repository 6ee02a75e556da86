// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	hawser "github.com/hawserdb/hawser"
)

// ElectionState is a snapshot of a replica's election state.
type ElectionState struct {
	Term uint64
	// Leader is the ID of the known leader, which may be this replica, or "" if there is none.
	Leader string
	// Leads and Candidate give the raft role. Both are false on a follower.
	Leads, Candidate bool
	// Contact is when the last message from a leader arrived, or zero if none has.
	Contact time.Time
	// Appending is the age of the log append in progress, or 0 if there is none.
	Appending time.Duration
}

// ElectionState returns the replica's election state. The term, leader and role are consistent with each
// other. Contact is read afterwards.
func (r *Replica) ElectionState() ElectionState {
	instance := r.raft.Load()
	var s ElectionState
	for {
		s.Term, s.Leader = instance.CurrentTerm(), r.Leader()
		s.Leads, s.Candidate = r.isLeading(), instance.State() == raft.Candidate
		if instance.CurrentTerm() == s.Term {
			break
		}
	}
	s.Contact = instance.LastContact()
	s.Appending = r.logs.latency.running()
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
	switch standing := r.ElectionState(); {
	case r.failStop.Err() != nil:
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: op, Key: r.cfg.ID, Msg: "this node stopped"}
	case !member || !self.Voter:
		return r.refuse(op, r.cfg.ID, "the node is not a voter")
	case standing.Term != term || standing.Leads || standing.Candidate:
		return r.refuse(op, r.cfg.ID, fmt.Sprintf("the node is no longer a follower in term %d", term))
	}
	if err := r.sendToSelf(ctx, r.timeoutNow()); err != nil {
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: op, Key: r.cfg.ID, Err: err}
	}
	return nil
}

// timeoutNow returns a request to start an election immediately. Raft ignores a request without a
// protocol version, and accepts one from any sender.
func (r *Replica) timeoutNow() *raft.TimeoutNowRequest {
	return &raft.TimeoutNowRequest{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(r.cfg.ID), Addr: []byte(r.cfg.ID),
	}
}

func (r *Replica) sendToSelf(ctx context.Context, request *raft.TimeoutNowRequest) error {
	ctx, cancel := context.WithTimeout(ctx, campaignTimeout)
	defer cancel()
	return r.trans.local(ctx, request)
}

const (
	transferOp = "transfer leadership"
	// transferPoll is the interval at which a transfer checks its progress.
	transferPoll = 2 * time.Millisecond
)

// Successor returns a voter that can take over the leadership now: id, or the most up-to-date voter
// if id is empty. It waits briefly for the voter to catch up, while writes continue. It never returns
// one of the voters in stalled, whose disks do not respond. Errors match hawser.ErrNotLeader,
// ErrRefused or ErrUnavailable. An ErrUnavailable error reports how far the voter lags.
func (r *Replica) Successor(ctx context.Context, id string, stalled []string) (string, error) {
	if !r.isLeading() {
		return "", &hawser.Error{Code: hawser.CodeNotLeader, Op: transferOp, Key: id}
	}
	if s, ok := r.member(id); id != "" && (!ok || !s.Voter || id == r.cfg.ID) {
		return "", r.refuse(transferOp, id, "the target must be a voter other than the leader")
	}
	if len(r.Configuration().Voters()) < 2 {
		return "", r.refuse(transferOp, id, "there is no other voter")
	}
	if slices.Contains(stalled, id) {
		return "", r.notTransferred(id, "the target's disk is stalled; retry later, or choose another voter")
	}
	// A distant voter always lacks the many entries in flight. So the lag that counts is the time in which
	// the voter reaches the current end of the log.
	last := r.LastIndex()
	to := ""
	if r.poll(ctx, func() bool { to = r.bestSuccessor(id, last, stalled); return to != "" || !r.isLeading() }) && to != "" {
		return to, nil
	}
	if id == "" {
		return "", r.notTransferred(id, "no other voter has caught up and has a working disk")
	}
	return "", r.notTransferred(id, fmt.Sprintf("the target is %d entries behind; retry when it has caught up", r.lag(id)))
}

// Transfer transfers the leadership to the voter id, or to the most up-to-date voter if id is
// empty. It returns when this replica is no longer the leader, although another voter may have won.
// Once the voter has nearly caught up, Propose fails until Transfer returns, which takes at most a
// few election timeouts. Transfer returns the same errors as Successor. After ErrUnavailable, this
// replica is still the leader.
//
// It does not use raft's own transfer, which can wait forever for a voter that is receiving a
// snapshot. The leader would then reject all writes, even in later terms (raft#696).
func (r *Replica) Transfer(ctx context.Context, id string) error {
	to, err := r.Successor(ctx, id, nil)
	if err != nil {
		return err
	}
	r.transferring.Add(1)
	defer r.transferring.Add(-1)
	term := r.Term()
	over := func() bool { return !r.isLeading() || r.Term() != term }
	if !r.poll(ctx, func() bool { return r.lag(to) == 0 || over() }) {
		return r.notTransferred(to, fmt.Sprintf("the target is %d entries behind", r.lag(to)))
	}
	if over() {
		return nil
	}
	asked := make(chan error, 1)
	go func() { // exits when the RPC returns or times out
		asked <- r.trans.TimeoutNow(raft.ServerID(to), raft.ServerAddress(to), r.timeoutNow(), &raft.TimeoutNowResponse{})
	}()
	var refused error
	r.poll(ctx, func() bool {
		select {
		case refused = <-asked:
		default:
		}
		return refused != nil || over()
	})
	switch {
	case over():
		return nil
	case refused != nil:
		return &hawser.Error{Code: hawser.CodeUnavailable, Op: transferOp, Key: to, Err: refused}
	}
	return r.notTransferred(to, "the target was not elected in time")
}

func (r *Replica) notTransferred(id, why string) error {
	return &hawser.Error{Code: hawser.CodeUnavailable, Op: transferOp, Key: id, Msg: why}
}

// poll waits up to one election timeout for done to return true, and reports whether it did.
func (r *Replica) poll(ctx context.Context, done func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeouts.Heartbeat)
	defer cancel()
	tick := time.NewTicker(transferPoll)
	defer tick.Stop()
	for !done() {
		select {
		case <-r.closing:
			return false
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
	}
	return true
}

// bestSuccessor returns the voter with the highest match index among those that are replicating and
// have synced the entry last, or "" if there is none. If id is not empty, only that voter is considered.
func (r *Replica) bestSuccessor(id string, last uint64, stalled []string) (to string) {
	peers, maxMatch := r.trans.peers.all(), last
	for _, s := range r.Configuration().Servers {
		p := peers[s.ID]
		isWanted := id == "" || s.ID == id
		if !s.Voter || s.ID == r.cfg.ID || !isWanted || slices.Contains(stalled, s.ID) {
			continue
		}
		if time.Since(p.Followed) < r.cfg.Timeouts.Heartbeat && p.Match >= maxMatch {
			to, maxMatch = s.ID, p.Match
		}
	}
	return to
}

// lag returns how many entries the member is behind, according to this leader.
func (r *Replica) lag(id string) uint64 {
	last := r.LastIndex()
	return last - min(last, r.trans.peers.all()[id].Match)
}
