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

const (
	transferOp = "transfer leadership"
	// maxTransferLag is how many entries a successor may lack when the leader stops
	// taking new ones: a few batches.
	maxTransferLag = 64
	// transferPoll is how often a transfer looks at how far it is.
	transferPoll = 2 * time.Millisecond
)

// Successor returns the voter that can take over the leadership now: id, or the
// one that follows best if id is empty. It waits a while for one that is about to
// catch up. Meanwhile writes go on. Errors match hawser.ErrNotLeader, ErrRefused
// or ErrUnavailable, which says how far the voter is behind.
func (r *Replica) Successor(ctx context.Context, id string) (string, error) {
	if !r.isLeading() {
		return "", &hawser.Error{Code: hawser.CodeNotLeader, Op: transferOp, Key: id}
	}
	if s, ok := r.member(id); id != "" && (!ok || !s.Voter || id == r.cfg.ID) {
		return "", r.refuse(transferOp, id, "not another voter")
	}
	if len(r.Configuration().Voters()) < 2 {
		return "", r.refuse(transferOp, id, "there is no other voter")
	}
	to := ""
	if r.poll(ctx, func() bool { to = r.bestSuccessor(id); return to != "" || !r.isLeading() }) && to != "" {
		return to, nil
	}
	if id == "" {
		return "", r.notTransferred(id, "no other voter follows closely")
	}
	return "", r.notTransferred(id, fmt.Sprintf("it is %d entries behind: transfer when it has caught up", r.lag(id)))
}

// Transfer hands the leadership to the voter id, or to the one that follows best
// if id is empty, and returns when this replica no longer leads: not
// necessarily in favour of id. Once the voter is close, Propose refuses until
// Transfer returns, which is after a few election timeouts at most. Errors are
// those of Successor; after ErrUnavailable this replica still leads.
//
// Raft's own transfer is not used. It can wait for ever for a voter that is being
// sent a snapshot, and the leader then refuses all writes, in later terms as well
// (raft#696).
func (r *Replica) Transfer(ctx context.Context, id string) error {
	to, err := r.Successor(ctx, id)
	if err != nil {
		return err
	}
	r.transferring.Add(1)
	defer r.transferring.Add(-1)
	term := r.Term()
	over := func() bool { return !r.isLeading() || r.Term() != term }
	if !r.poll(ctx, func() bool { return r.lag(to) == 0 || over() }) {
		return r.notTransferred(to, fmt.Sprintf("it is %d entries behind", r.lag(to)))
	}
	if over() {
		return nil
	}
	asked := make(chan error, 1)
	go func() { // ends with the call, which the transport bounds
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
	return r.notTransferred(to, "it was not elected in time")
}

func (r *Replica) notTransferred(id, why string) error {
	return &hawser.Error{Code: hawser.CodeUnavailable, Op: transferOp, Key: id, Msg: why}
}

// poll waits until done, for an election timeout at most, and reports whether it is.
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

// bestSuccessor returns the voter whose log goes furthest of those that take entries and
// lack few, "" for none. Only id counts unless it is empty.
func (r *Replica) bestSuccessor(id string) (to string) {
	peers, maxMatch := r.trans.peers.all(), uint64(0)
	for _, s := range r.Configuration().Servers {
		p := peers[s.ID]
		if !s.Voter || s.ID == r.cfg.ID || id != "" && s.ID != id {
			continue
		}
		if time.Since(p.Followed) < r.cfg.Timeouts.Heartbeat && r.lag(s.ID) <= maxTransferLag && p.Match >= maxMatch {
			to, maxMatch = s.ID, p.Match
		}
	}
	return to
}

// lag returns how many entries the member lacks, as far as this leader knows.
func (r *Replica) lag(id string) uint64 {
	last := r.LastIndex()
	return last - min(last, r.trans.peers.all()[id].Match)
}
